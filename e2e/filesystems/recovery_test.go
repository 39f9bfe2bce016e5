package filesystems

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"strake/chunkd/format"
	"strake/client"
	"strake/e2e/inprocess"
	"strake/files"
	"strake/files/fsck"
	"strake/files/node"
	"strake/files/paths"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/filespb"
	"strake/proto/pb"
	"strake/proto/rpc"
)

// smallCell has three chunk servers, and clients that wait through outages as mounts do.
var smallCell = inprocess.Options{Direct: true, Chunkds: 3, Client: client.Config{WaitForServers: true}}

func (w *world) backUp() (restore func()) { return w.BackUp(w.t.TempDir(), w.Chunkds) }

// churn changes names until the index has written a checkpoint, and waits for garbage collection.
func (w *world) churn(p *peer) {
	w.t.Helper()
	target := strings.Repeat("x", files.MaxTarget)
	var group task.Scope
	for worker := range 32 {
		group.Go(func() {
			name := fmt.Sprint("link", worker)
			for range 36 {
				_, err := p.FS.Symlink(w.ctx, files.RootInode, name, target, node.Creator{})
				if err == nil {
					err = p.FS.Remove(w.ctx, files.RootInode, name, false)
				}
				if err != nil {
					w.t.Error(err)
					return
				}
			}
		})
	}
	group.Close()
	time.Sleep(40 * time.Second) // fake time
}

// frozen opens the file system, or with a name its snapshot, as `strake fs check` and `strake mount --salvage` do.
func (w *world) frozen(snapshot string, salvage bool) (*peer, error) {
	fs, err := node.Open(w.ctx, node.Config{RT: task.Real, Log: quiet, Cell: w.admin.Internal().Files(), Frozen: true, NoWait: true,
		Name: layout.VolumeName{Volume: "fs", Snapshot: snapshot}, Salvage: salvage})
	if err != nil {
		return nil, err
	}
	p := &peer{Walker: paths.Walker{FS: fs}, w: w}
	p.close = sync.OnceFunc(func() { fs.Close(w.ctx) })
	w.t.Cleanup(p.close)
	return p, nil
}

// report checks the file system without reading all data.
func (w *world) report() fsck.Report {
	w.t.Helper()
	p, err := w.frozen("", false)
	must(w.t, err)
	defer p.close()
	report, err := p.FS.Check(w.ctx, false, func(int64) {})
	must(w.t, err)
	return report
}

// segments returns the data segments with stripes of the index volume, or else of a data volume.
func (w *world) segments(dataVolume files.VolumeNumber) (list []*pb.Segment) {
	w.t.Helper()
	name := "fs"
	if dataVolume != 0 {
		name = files.DataVolume(w.info().ID, dataVolume)
	}
	meta, err := rpc.NewMeta(w.Address, w.Policy)
	must(w.t, err)
	defer meta.Close()
	must(w.t, meta.Do(w.ctx, func(ctx context.Context, m pb.MetaClient) error {
		v, err := m.GetVolume(ctx, &pb.GetVolumeRequest{Name: name, Tenant: layout.DefaultTenant})
		if err != nil {
			return err
		}
		r, err := m.ListSegments(ctx, &pb.ListSegmentsRequest{Volume: v.Volume.Id})
		list = slices.DeleteFunc(r.GetSegments(), (*pb.Segment).GetMap)
		return err
	}))
	return list
}

// corrupt damages one block at an offset of all shards of a segment that have it.
func (w *world) corrupt(s *pb.Segment, block int64) {
	w.t.Helper()
	hits := 0
	for i, p := range s.Placements {
		key := layout.ShardKey{Segment: layout.SegmentID(s.Id), Shard: layout.ShardIndex(i)}
		for _, server := range w.Chunkds {
			path := "shards/" + format.ShardFileName(key, layout.Generation(p.Generation))
			if uint64(server.ID()) == p.Server && server.Disk.FlipBit(path, block*files.BlockSize+100, 3) == nil {
				hits++
			}
		}
	}
	if hits <= int(s.Geometry.M) {
		w.t.Fatalf("only %d shards of segment %d have block %d", hits, s.Id, block)
	}
}

// problems waits until the status has all of some texts, or without any no problem. It must never name a hidden volume.
func (w *world) problems(texts ...string) {
	w.t.Helper()
	w.Within(6*time.Minute, fmt.Sprintf("the status says %q", texts), func() error {
		status, err := w.admin.Status(w.ctx)
		said := strings.Join(status.Problems, "\n")
		if strings.Contains(said, "fs-data") || strings.Contains(said, "volume fs") || strings.Contains(said, "volume export") {
			w.t.Errorf("the status takes the file system for volumes: %s", said)
		}
		missing := slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(said, text) })
		if err == nil && (missing || len(texts) == 0 && said != "") {
			err = fmt.Errorf("it says %q", said)
		}
		return err
	})
}

func TestFilesAndSnapshotsOutliveAMetadataRestore(t *testing.T) {
	inWorld(t, smallCell, client.FileSystemOptions{}, func(w *world) {
		a, kept := w.node(), pattern(1, 4*mib)
		a.save("kept", kept)
		_, err := w.admin.CreateSnapshots(w.ctx, "fs@before")
		must(w.t, err)
		restore := w.backUp()
		w.backUp() // a later backup does not end the protection of this one
		a.close()
		w.crashNameServer()
		w.churn(w.node())
		restore()
		w.node().sees("kept", kept)
		w.node("before").sees("kept", kept)
		w.node().save("new", pattern(2, mib))
		w.node().sees("new", pattern(2, mib))
		w.check()
		w.problems()
	})
}

func TestARestoreHandsOutNothingTwiceWhileOldNodesRun(t *testing.T) {
	inWorld(t, smallCell, client.FileSystemOptions{}, func(w *world) {
		writer, reader, old := w.node(), w.node(), pattern(1, 4*mib)
		writer.save("changed", old)
		restore := w.backUp()
		w.backUp() // what follows is in segments that the first backup does not know
		w.crashNameServer()
		forgotten := map[files.Inode]bool{}
		for i := range 20 {
			writer.save(fmt.Sprint("forgotten", i), pattern(uint64(10+i), 100*kib))
			a, err := reader.Stat(w.ctx, fmt.Sprint("forgotten", i), true)
			must(w.t, err)
			forgotten[a.Inode] = true
		}
		writer.write(writer.open("changed", os.O_RDWR), pattern(2, mib), 4*mib)
		time.Sleep(10 * time.Second) // it is committed
		gone, changed := reader.open("forgotten19", os.O_RDONLY), reader.open("changed", os.O_RDONLY)
		reader.holds(gone, pattern(29, 100*kib))
		reader.holds(changed, append(slices.Clone(old), pattern(2, mib)...))
		restore()
		for i := range 25 {
			name, data, p := fmt.Sprint("new", i), pattern(uint64(100+i), 100*kib), []*peer{writer, w.node()}[i%2]
			w.Eventually("a node writes again", func() error { return p.trySave(name, data) })
			reader.sees(name, data)
			if a, err := reader.Stat(w.ctx, name, true); err != nil || forgotten[a.Inode] {
				w.t.Fatalf("%s has inode %d, which a forgotten file had: %v", name, a.Inode, err)
			}
		}
		if got, err := reader.readAll(gone); err == nil && !bytes.Equal(got, pattern(29, 100*kib)) {
			w.t.Error("a forgotten file that is still open reads as other bytes")
		}
		reader.sees("changed", old)
		w.check()
	})
}

func TestAFileWhoseDataWasCollectedAfterTheBackupIsNamedAndTheOthersAreKept(t *testing.T) {
	inWorld(t, smallCell, client.FileSystemOptions{}, func(w *world) {
		const count = 12
		a := w.node()
		for i := range count {
			a.save(fmt.Sprint(i), pattern(uint64(i), 2*mib))
		}
		a.close()
		restore := w.backUp()
		w.backUp()
		w.crashNameServer()
		b, stored := w.node(), w.info().StoredBytes
		for _, i := range []int{0, 1, 2} { // most of the first segment
			must(w.t, b.Remove(w.ctx, fmt.Sprint(i)))
		}
		w.stores(stored - 8*mib)
		b.close()
		restore()

		report, c := w.report(), w.node()
		for i := range count {
			got, err := c.load(fmt.Sprint(i))
			named := slices.Contains(report.Lost, fmt.Sprint("/", i))
			if named != (err != nil) || err == nil && !bytes.Equal(got, pattern(uint64(i), 2*mib)) || named && i > 3 {
				w.t.Errorf("file %d: named %v, and reading it gives %d bytes, %v", i, named, len(got), err)
			}
		}
		if len(report.Lost) < 3 {
			w.t.Fatalf("only %q are lost", report.Lost)
		}
		w.problems("in file system fs", "strake fs check fs")
		for _, path := range report.Lost {
			must(w.t, c.Remove(w.ctx, path))
		}
		for _, file := range report.Stranded {
			before, _ := c.Stat(w.ctx, file.Path, true)
			must(w.t, c.FS.Evacuate(w.ctx, file.Inode, func(int64) {}))
			if after, err := c.Stat(w.ctx, file.Path, true); err != nil || after.Mtime != before.Mtime {
				w.t.Errorf("the repair has changed the time of %s: %v", file.Path, err)
			}
		}
		w.problems()
		w.node().sees(fmt.Sprint(count-1), pattern(count-1, 2*mib))
		w.check()
	})
}

func TestALostBlockOfTheIndexCostsOneFile(t *testing.T) {
	inWorld(t, smallCell, client.FileSystemOptions{}, func(w *world) {
		const count = 20
		a := w.node()
		for i := range count {
			a.save(fmt.Sprint(i), pattern(uint64(i), 10*kib))
		}
		a.close()
		_, err := w.admin.CreateSnapshots(w.ctx, "fs@before")
		must(w.t, err)
		w.backUp() // which finalizes the index's segment
		w.corrupt(w.segments(0)[0], 20)
		w.crashNameServer()
		w.problems("file system fs", "strake mount fs DIR --salvage")
		stored := w.segments(1)
		for _, snapshot := range []string{"", "before"} {
			if _, err := w.frozen(snapshot, false); !strings.Contains(errs.HintOf(err), "--salvage") {
				w.t.Errorf("opening %q does not point to a salvage: %v", snapshot, err)
			}
			p, err := w.frozen(snapshot, true)
			must(w.t, err)
			whole := 0
			for i := range count {
				got, err := p.load(fmt.Sprint(i))
				if bytes.Equal(got, pattern(uint64(i), 10*kib)) {
					whole++
				} else if err == nil && len(got) > 0 {
					w.t.Errorf("file %d reads as other bytes", i)
				}
			}
			if whole < count-1 || p.FS.IndexDamage() == "" || p.trySave("new", nil) == nil {
				w.t.Errorf("the salvage of %q has %d whole files, says %q, or takes a new file", snapshot, whole, p.FS.IndexDamage())
			}
		}
		time.Sleep(time.Minute)
		if len(stored) == 0 || len(w.segments(1)) == 0 {
			w.t.Error("the data was discarded")
		}
	})
}

func TestANameServerReplacesAnIndexThatIsDamagedWhileItRuns(t *testing.T) {
	inWorld(t, smallCell, client.FileSystemOptions{}, func(w *world) {
		a := w.node()
		for i := range 10 {
			a.save(fmt.Sprint(i), pattern(uint64(i), 10*kib))
		}
		w.backUp()
		w.corrupt(w.segments(0)[0], 10)
		if _, err := w.frozen("", false); err == nil { // the failed read reports the shards
			w.t.Fatal("the index is not damaged")
		}
		time.Sleep(30 * time.Second)
		w.problems()
		w.crashNameServer()
		w.node().sees("3", pattern(3, 10*kib))
		w.check()
	})
}

func TestADamagedDataVolumeIsNotGrantedAndItsOtherFilesAreRead(t *testing.T) {
	inWorld(t, smallCell, client.FileSystemOptions{}, func(w *world) {
		a := w.node()
		a.save("first", pattern(1, 2*mib))
		a.save("last", pattern(2, 2*mib))
		w.corrupt(w.segments(1)[0], 300)
		a.crash()
		w.problems("part of the data of file system fs can't be recovered", "strake fs repair fs")
		time.Sleep(30 * time.Second) // its session ends
		for i := range 3 {
			began, p := time.Now(), w.node()
			p.save(fmt.Sprint("new", i), pattern(3, mib))
			if took := time.Since(began); took > 5*time.Second {
				w.t.Errorf("a new node's first file took %v of fake time", took)
			}
			p.close()
		}
		w.node().sees("first", pattern(1, 2*mib))
		if r := w.report(); !slices.Equal(r.Lost, []string{"/last"}) || len(r.Stranded) != 1 || w.info().Health == "healthy" {
			w.t.Errorf("the check finds %+v, and the file system is %s", r, w.info().Health)
		}

		b := w.node()
		_, err := w.admin.RecoverVolume(w.ctx, files.DataVolume(w.info().ID, 1), client.RecoverOptions{AcceptLoss: true, Commit: true})
		must(w.t, err)
		for i := range 3 { // a reader that has seen the seqs that were given up
			w.node().save(fmt.Sprint("later", i), pattern(4, mib))
			b.sees("first", pattern(1, 2*mib))
			b.sees(fmt.Sprint("later", i), pattern(4, mib))
		}
	})
}

func TestACheckNamesTheFilesThatTheCellKnowsToBeLost(t *testing.T) {
	inWorld(t, smallCell, client.FileSystemOptions{}, func(w *world) {
		a := w.node()
		a.save("hit", pattern(1, 2*mib))
		a.save("beside", pattern(2, 2*mib))
		a.close()
		time.Sleep(2 * time.Second) // the segment is finalized
		w.corrupt(w.segments(1)[0], 100)
		if _, err := w.node().load("hit"); err == nil {
			w.t.Fatal("the file is not damaged")
		}
		w.problems("in file system fs", "strake fs check fs")
		if r := w.report(); !slices.Equal(r.Lost, []string{"/hit"}) {
			w.t.Errorf("the check finds %+v", r)
		}
		explained, err := w.admin.ExplainVolume(w.ctx, "fs")
		if text := fmt.Sprintf("%+v", explained); err != nil || strings.Contains(text, "fs-data") || !strings.Contains(text, "strake fs check fs") {
			w.t.Errorf("the explanation is %s, %v", text, err)
		}
	})
}

func TestACacheGivesWayToOtherData(t *testing.T) {
	o := inprocess.Options{Direct: true, Chunkds: 3, DiskBytes: 96 * mib}
	inWorld(t, o, client.FileSystemOptions{Cache: true, Overcommit: true}, func(w *world) {
		cache, data := w.node(), pattern(1, 4*mib)
		for i := range 24 {
			cache.save(fmt.Sprint(i), data)
		}
		cache.close()
		_, err := w.admin.CreateVolume(w.ctx, "v", client.VolumeOptions{Size: 100 * mib, Overcommit: true})
		must(w.t, err)
		v, err := w.admin.Open(w.ctx, "v", client.OpenOptions{Write: true})
		must(w.t, err)
		for i := range 22 {
			_, err := v.WriteAt(data, int64(i*len(data)))
			must(w.t, err)
		}
		must(w.t, v.Close())
		if names := w.info().Names; names == 24 {
			w.t.Error("the cell was not full")
		}
	})
}

func TestASnapshotReportsTheFilesThatItAloneHolds(t *testing.T) {
	inWorld(t, smallCell, client.FileSystemOptions{}, func(w *world) {
		a := w.node()
		for i, name := range []string{"first", "second"} {
			a.save(name, pattern(1, (4+4*i)*mib))
			_, err := w.admin.CreateSnapshots(w.ctx, "fs@"+name)
			must(w.t, err)
		}
		must(w.t, a.Remove(w.ctx, "first")) // which both snapshots have
		must(w.t, a.Remove(w.ctx, "second"))
		w.Eventually("the figures have the files, with parity", func() error {
			list, _, err := w.admin.SnapshotsWithSpace(w.ctx, "fs", 0, 0, false)
			must(w.t, err)
			v, err := w.admin.Volume(w.ctx, "fs")
			got := [3]uint64{list[0].CleanableBytes / mib, list[1].CleanableBytes / mib, v.SnapshotBytes / mib}
			if got != [3]uint64{0, 12, 18} {
				return fmt.Errorf("they are %v MiB", got)
			}
			return err
		})
	})
}

func TestTheNameServerListsItsNodesAndWhatTheyWrite(t *testing.T) {
	inWorld(t, smallCell, client.FileSystemOptions{}, func(w *world) {
		a := w.node()
		w.node()
		must(w.t, a.Mkdir(w.ctx, "run", 0o755))
		must(w.t, a.Mkdir(w.ctx, "run/7", 0o755))
		a.open("run/7/log", create)
		cell := w.admin.Internal().Files()
		info, err := cell.Meta().GetFileSystem(w.ctx, &filespb.GetFileSystemRequest{Volume: "fs"})
		must(w.t, err)
		reply, err := cell.Call(w.ctx, info.Server.Address, &filespb.Request{FileSystem: info.Id, Secret: info.Server.Secret,
			Op: &filespb.Request_ListNodes{ListNodes: &filespb.ListNodes{}}})
		must(w.t, err)
		if n := reply.Nodes; len(n) != 2 || fmt.Sprintf("%s", n[0].Writing) != "[/run/7/log]" || n[1].Locks != 0 {
			w.t.Errorf("the nodes are %v", n)
		}
	})
}

func TestACacheEvictsAFileThatCannotBeRead(t *testing.T) {
	inWorld(t, smallCell, client.FileSystemOptions{Cache: true}, func(w *world) {
		a := w.node()
		a.save("hit", pattern(1, 2*mib))
		a.save("beside", pattern(2, 2*mib))
		a.close()
		time.Sleep(2 * time.Second) // the segment is finalized
		w.corrupt(w.segments(1)[0], 100)
		b := w.node()
		if _, err := b.load("hit"); err == nil {
			w.t.Fatal("the file is not damaged")
		}
		_, err := b.load("hit")
		fails(w.t, err, os.ErrNotExist)
		b.sees("beside", pattern(2, 2*mib))
	})
}

func TestTheCellCountsAFileSystemAsOneVolume(t *testing.T) {
	inWorld(t, smallCell, client.FileSystemOptions{}, func(w *world) {
		for i := range 3 { // Each node gets a data volume.
			w.node().save(fmt.Sprint(i), pattern(1, (1+i)*mib))
		}
		if status, err := w.admin.Status(w.ctx); err != nil || status.Volumes != 1 {
			w.t.Errorf("the status counts %d volumes: %v", status.Volumes, err)
		}
		w.Chunkds[0].Kill()
		w.problems("no redundancy left")
		explained, err := w.admin.ExplainVolume(w.ctx, "fs")
		if text := fmt.Sprintf("%+v", explained); err != nil || strings.Count(text, "no redundancy left") != 1 {
			w.t.Errorf("the explanation is %s, %v", text, err)
		}
	})
}

func TestServersThatAreDownLoseNoFile(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true, Chunkds: 3}, client.FileSystemOptions{}, func(w *world) {
		a := w.node()
		a.save("f", pattern(1, 2*mib))
		a.close()
		time.Sleep(2 * time.Second) // the segment is finalized
		checker, err := w.frozen("", false)
		must(w.t, err)
		w.Chunkds[0].Kill()
		w.Chunkds[1].Kill()
		w.crashNameServer()
		w.problems("file system fs is not served, because its index needs chunk servers")
		if report, err := checker.FS.Check(w.ctx, false, func(int64) {}); err != nil || len(report.Lost) > 0 || !slices.Equal(report.Unavailable, []string{"/f"}) {
			w.t.Errorf("the check finds %+v, %v", report, err)
		}
		w.Chunkds[0].Restart()
		w.Chunkds[1].Restart()
		w.problems()
		w.node().sees("f", pattern(1, 2*mib))
	})
}
