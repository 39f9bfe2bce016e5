package meta

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs/memfs"
	"strake/proto/pb"
)

// backupOf writes a backup of a cell to a file.
func backupOf(t *testing.T, c *apiClient) string {
	t.Helper()
	var b bytes.Buffer
	err := c.meta.DoWithin(t.Context(), timeout, func(ctx context.Context, m pb.MetaClient) error {
		b.Reset()
		parts, err := m.Backup(ctx, &pb.BackupRequest{})
		for err == nil {
			var p *pb.BackupPart
			if p, err = parts.Recv(); err == nil {
				b.Write(p.Data)
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "backup")
	if err := os.WriteFile(path, b.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// TestACellIsRestoredFromItsBackup: what the backup holds is there, nobody's ids come
// again, epochs are beyond all that were, and new servers can be added.
func TestACellIsRestoredFromItsBackup(t *testing.T) {
	bubble(t, func(t *testing.T) {
		first, c, servers := chunks(t, 3)
		servers[0].hears(first.cfg.Advertise, time.Hour)
		w := write(c, "kept", 2, 1)
		segments := must(c, pb.MetaClient.AllocateSegments, w.request(2)).Segments
		file := backupOf(t, c)
		lost := must(c, pb.MetaClient.AllocateSegments, w.request(2)).Segments
		write(c, "forgotten", 2, 1)

		a := addresses(t, 2)
		again := newNode(t, a[0], a[0])
		if _, err := Restore(t.Context(), again.cfg, Restoration{File: file, Yes: true}); errs.KindOf(err) != errs.Conflict || !strings.Contains(err.Error(), "still running") {
			t.Fatalf("over a live cell: %v", err)
		}
		silence(servers) // else each waits for an answer until its timeout
		first.Close()
		if _, err := Restore(t.Context(), again.cfg, Restoration{File: file}); errs.KindOf(err) != errs.InvalidArgument || !strings.Contains(errs.HintOf(err), "--yes") {
			t.Fatalf("without yes: %v", err)
		}
		if _, err := Restore(t.Context(), again.cfg, Restoration{File: file, Yes: true}); err != nil {
			t.Fatal(err)
		}
		if _, err := Restore(t.Context(), again.cfg, Restoration{File: file, Yes: true}); errs.KindOf(err) != errs.Conflict {
			t.Fatalf("over a directory in use: %v", err)
		}
		again.start()
		c = api(t, again)
		st := must(c, pb.MetaClient.Status, &pb.StatusRequest{})
		if st.Volumes != 1 || st.Cell == 0 {
			t.Fatalf("status %v", st)
		}
		view := again.machine.View()
		v, ok := view.VolumeByName("", "kept")
		if !ok || v.Holder != 0 || uint64(v.Epoch) <= w.epoch+1 || v.Closed {
			t.Fatalf("volume %+v", v)
		}
		for _, s := range segments {
			if _, ok := view.Segment(layout.SegmentID(s.Id)); !ok {
				t.Errorf("segment %d is gone", s.Id)
			}
		}
		for _, s := range lost {
			record := view.Cell()
			if !record.Unknown(layout.SegmentID(s.Id)) || view.LastSegment() <= layout.SegmentID(s.Id) {
				t.Errorf("segment %d may be made again", s.Id)
			}
		}
		second := newNode(t, a[1], a[0]).start()
		must(c, pb.MetaClient.AddMember, &pb.AddMemberRequest{Address: a[1]})
		eventually(t, "a second server knows the cell", func() bool { return uint64(second.machine.View().Cell().ID) == st.Cell })
		if err := again.machine.View().Check(); err != nil {
			t.Error(err)
		}
	})
}

func TestNoBackupThatIsDamagedIsRestored(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := cell(t, 1)[0]
		c := api(t, n)
		must(c, pb.MetaClient.Status, &pb.StatusRequest{})
		file := backupOf(t, c)
		n.Close()
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		b[len(b)/2] ^= 1
		if err := os.WriteFile(file, b, 0o600); err != nil {
			t.Fatal(err)
		}
		fs := memfs.New(memfs.Options{})
		_, err = Restore(t.Context(), Config{Advertise: "127.0.0.1:1", FS: fs}, Restoration{File: file, Yes: true})
		if errs.KindOf(err) != errs.Corrupt {
			t.Fatalf("got %v", err)
		}
		if names, err := fs.List("."); err != nil || len(names) != 0 {
			t.Errorf("it left %v, %v", names, err)
		}
	})
}

// TestNoCellIsRestoredThatMayLive: only a refused connection says that nobody is there.
func TestNoCellIsRestoredThatMayLive(t *testing.T) {
	bubble(t, func(t *testing.T) {
		first, c, servers := chunks(t, 2)
		write(c, "v", 1, 1)
		file := backupOf(t, c)
		silence(servers) // else each waits for an answer until its timeout
		first.Close()
		a := addresses(t, 1)[0]
		restore := func(r Restoration) error {
			r.File = file
			_, err := Restore(t.Context(), newNode(t, a, a).cfg, r)
			return err
		}
		refused := func(what string, err error, says ...string) {
			t.Helper()
			for _, part := range says {
				if text := fmt.Sprint(err, errs.HintOf(err)); errs.KindOf(err) != errs.Conflict || !strings.Contains(text, part) {
					t.Errorf("%s: got %v (%s), want a conflict that says %q", what, err, errs.HintOf(err), part)
				}
			}
		}
		// All that is wanted is --yes.
		lost := func(what string, err error) {
			t.Helper()
			if errs.KindOf(err) != errs.InvalidArgument || !strings.Contains(errs.HintOf(err), "--yes") {
				t.Errorf("%s: got %v", what, err)
			}
		}
		refused("no chunk server says anything", restore(Restoration{}), "--gone "+AnyChunkServer)
		servers[0].hears("127.0.0.1:1", time.Second)
		refused("a chunk server hears another metadata server", restore(Restoration{}), "still running", "127.0.0.1:1")
		servers[0].hears(first.cfg.Advertise, time.Hour)
		lost("everybody refuses connections", restore(Restoration{}))

		moved := still(t, "127.0.0.1:0")
		servers[0].hears(moved, time.Hour)
		refused("where the cell moved to, a server stands still", restore(Restoration{}), "--gone "+moved)
		lost("that one is lost for ever", restore(Restoration{Gone: []string{moved}}))
		servers[0].hears(first.cfg.Advertise, time.Hour)
		still(t, first.cfg.Advertise)
		refused("a server that the backup names stands still", restore(Restoration{}), "--gone "+first.cfg.Advertise)
		refused("etcd does not answer", restore(Restoration{Cell: "etcd://" + address(t) + "/c", Gone: []string{first.cfg.Advertise}}), "etcd")
	})
}

// still is a server whose process stands still: connections come about, and that is all.
func still(t *testing.T, addr string) string {
	t.Helper()
	l, err := policy(t).Listen(t.Context(), addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l.Addr().String()
}

func silence(servers []*fakeChunk) {
	for _, f := range servers {
		f.silence()
	}
}

func TestNoCellIsRestoredUnderANameThatNoServerMayHave(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := cell(t, 1)[0]
		file := backupOf(t, api(t, n))
		n.Close()
		for _, name := range []string{"0.0.0.0:1", ":1", "host", ""} {
			_, err := Restore(t.Context(), Config{Advertise: name, FS: memfs.New(memfs.Options{})}, Restoration{File: file, Yes: true})
			if errs.KindOf(err) != errs.InvalidArgument || !strings.Contains(errs.HintOf(err), "--advertise") {
				t.Errorf("%q: got %v", name, err)
			}
		}
	})
}
