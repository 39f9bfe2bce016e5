package replica

import (
	"bytes"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"

	"strake/internal/vfs"
)

// removalsFS notes the size of the last file that was removed.
type removalsFS struct {
	vfs.FS
	size int64
}

func (fs *removalsFS) Remove(path string) error {
	if info, err := fs.Stat(path); err == nil {
		fs.size = info.Size()
	}
	return fs.FS.Remove(path)
}

func TestAnOldSnapshotShrinksUnlessItIsInUse(t *testing.T) {
	ok := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir, large := t.TempDir(), bytes.Repeat([]byte("segments"), (snapShrink+snapWrite)/8)
	below, err := vfs.NewOS(dir)
	ok(err)
	ok(below.MkdirAll(snapDir))
	fs, index := &removalsFS{FS: below}, uint64(0)
	s, err := openSnapshots(fs, slog.New(slog.DiscardHandler))
	ok(err)
	write := func(body []byte) string {
		index++
		sink, err := s.Create(snapMetaVersion, index, 1, raft.Configuration{}, 1, nil)
		ok(err)
		_, err = sink.Write(body)
		ok(err)
		ok(sink.Close())
		return sink.ID()
	}
	replace := func() {
		for range snapKeep {
			write([]byte("small"))
		}
		if names, err := fs.List(snapDir); err != nil || len(names) != snapKeep {
			t.Fatalf("the directory holds %v: %v", names, err)
		}
	}

	_, body, err := s.Open(write(large))
	ok(err)
	replace()
	if got, err := io.ReadAll(body); err != nil || !bytes.Equal(got, large) {
		t.Errorf("a follower gets %d of %d bytes: %v", len(got), len(large), err)
	}
	ok(body.Close())

	link := filepath.Join(dir, "link")
	ok(os.Link(filepath.Join(dir, snapDir, write(large)+snapSuffix), link))
	replace()
	if got, err := os.ReadFile(link); err != nil || !bytes.Contains(got, large) {
		t.Errorf("a hard link keeps %d of %d bytes: %v", len(got), len(large), err)
	}

	write(large)
	if replace(); fs.size > snapShrink {
		t.Errorf("%d bytes were freed at once", fs.size)
	}
}
