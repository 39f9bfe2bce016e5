package agent

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"

	"strake/client"
	"strake/files/paths"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/node/agent/filesystems"
	wire "strake/proto/agent"
)

func startNodeWithFileSystem(t *testing.T) *node {
	n := startNode(t, 0)
	_, err := n.admin.CreateFileSystem(t.Context(), "runs", client.FileSystemOptions{Size: 64 << 20})
	n.must(err)
	return n
}

func (a *application) openFile(path, access string) (h wire.Handle, err error) {
	return h, a.call("fs.open", params{"name": "runs", "path": []byte(path), "access": access, "mode": 0o644}, &h)
}

func (a *application) saveFile(path string, data []byte) error {
	h, err := a.openFile(path, "x")
	if err != nil {
		return err
	}
	copy(a.buffer.Bytes, data)
	if err := a.do(wire.OpWrite, h, span(0, uint64(len(data)), 0)); err != nil {
		return err
	}
	return a.call("close", params{"handle": h.Handle}, nil)
}

func TestJobsSaveFilesAtOnce(t *testing.T) {
	t.Parallel()
	n := startNodeWithFileSystem(t)
	const writers = 6
	var saves sync.WaitGroup
	for i := range writers {
		a := n.connect(fmt.Sprint("job", i%2))
		saves.Go(func() {
			if err := a.saveFile(fmt.Sprint(i), randomBytes(100_000+i)); err != nil {
				t.Error(err)
			}
		})
	}
	saves.Wait()

	reader := n.connect("reader")
	var list struct{ Entries []filesystems.Entry }
	reader.must(reader.call("fs.readdir", params{"name": "runs"}, &list))
	if len(list.Entries) != writers {
		t.Fatalf("the directory has %d entries, want %d", len(list.Entries), writers)
	}
	for i := range writers {
		h, err := reader.openFile(fmt.Sprint(i), "r")
		reader.must(err)
		reader.expect(h, 0, randomBytes(100_000+i))
		reader.refused("a write to a file that is open for reading", reader.do(wire.OpWrite, h, span(0, 1, 0)), errs.InvalidArgument)
		reader.refused("a read past the end", reader.do(wire.OpRead, h, span(uint64(h.Size), 1, 0)), errs.OutOfRange)
	}
	reader.refused("a name that exists", reader.saveFile("0", []byte("x")), errs.AlreadyExists)
}

func TestAProgramThatEndsReleasesItsFile(t *testing.T) {
	t.Parallel()
	n := startNodeWithFileSystem(t)
	first := n.connect("first")
	h, err := first.openFile("log", "w")
	n.must(err)
	copy(first.buffer.Bytes, "flushed")
	n.must(first.do(wire.OpWrite, h, span(0, 7, 0)))
	n.must(first.do(wire.OpFlush, h))
	first.conn.Close()
	n.awaitReleased()

	second := n.connect("second")
	n.cell.Eventually("another job may write the file", func() (err error) {
		h, err = second.openFile("log", "r+")
		return err
	})
	second.expect(h, 0, []byte("flushed"))
}

func TestOnlyRootAndTheAgentsUserMayOpenADataVolume(t *testing.T) {
	user, root := &session{peer: peer{user: 80001}}, &session{}
	for _, name := range []string{"fs-data.1.1", "acme/fs-data.1.1", " FS-Data.1.1"} {
		if _, invalid := layout.ParseVolumeName(name); invalid == nil && errs.KindOf(user.checkNotFileData(name)) != errs.PermissionDenied {
			t.Errorf("a user may open %q", name)
		}
	}
	if err := errors.Join(user.checkNotFileData("data"), root.checkNotFileData("fs-data.1.1")); err != nil {
		t.Error(err)
	}
}

func TestOneUserCannotTakeAllOpenFilesOfAJob(t *testing.T) {
	t.Parallel()
	n := startNodeWithFileSystem(t)
	pool := filesystems.NewPool(slog.New(slog.DiscardHandler), nil)
	defer pool.Close()
	pool.MaxOpen = 6 // One user may have 4.
	var open []*filesystems.File
	create := func(uid uint32) error {
		path := filesystems.Path{Name: "runs", Path: fmt.Append(nil, len(open))}
		f, err := pool.Open(t.Context(), filesystems.Caller{Cell: n.admin, User: paths.User{UID: uid}}, filesystems.Open{Path: path, Access: "x"})
		if err == nil {
			open = append(open, f)
		}
		return err
	}
	defer func() {
		for _, f := range open {
			n.must(f.Close())
		}
	}()
	for range 4 {
		n.must(create(1001))
	}
	if err := create(1001); !errors.Is(err, errs.Overloaded) {
		t.Errorf("a user's fifth file: got %v, want %v", err, errs.Overloaded)
	}
	n.must(create(1002)) // It has the name that the refused open must not have created.
}
