package filesystems

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"strake/client"
	"strake/client/filesys"
	"strake/e2e/inprocess"
	"strake/files"
)

// Inference engines treat ENOENT from an open or a read as a miss of their cache, and some survive no other error.

func TestAMountOfACacheReportsLostDataAsAMissingFile(t *testing.T) {
	needFUSE(t)
	for name, flag := range map[string]int{"through the page cache": 0, "direct": syscall.O_DIRECT} {
		t.Run(name, func(t *testing.T) {
			w := &world{t: t, ctx: t.Context(), Cell: inprocess.Start(t, smallCell)}
			w.admin = w.Dial()
			_, err := w.admin.CreateFileSystem(w.ctx, "fs", client.FileSystemOptions{Size: 1 << 30, Cache: true})
			must(t, err)
			writer := w.node()
			writer.save("page", pattern(1, 2*mib))
			writer.close()
			eventually(func() bool { return w.segments(1)[0].Finalized })
			w.corrupt(w.segments(1)[0], 100)

			path := filepath.Join(w.mount(), "page")
			f, err := os.OpenFile(path, os.O_RDONLY|flag, 0)
			must(t, err)
			defer f.Close()
			_, err = io.ReadFull(f, make([]byte, 2*mib))
			fails(t, err, syscall.ENOENT)
			_, err = os.Stat(path)
			fails(t, err, syscall.ENOENT)
		})
	}
}

// mount returns the directory of a new mount. The world must be on real time.
func (w *world) mount() string {
	fs, err := filesys.Open(w.ctx, w.Dial(), "fs", filesys.Options{})
	must(w.t, err)
	dir := w.t.TempDir()
	m, err := fs.Mount(dir, filesys.MountOptions{})
	must(w.t, err)
	w.t.Cleanup(func() {
		must(w.t, m.Unmount())
		<-m.Done()
		must(w.t, fs.Close(context.Background()))
	})
	return dir
}

func TestEachReaderOfALostFileInACacheGetsENOENT(t *testing.T) {
	inWorld(t, smallCell, client.FileSystemOptions{Cache: true}, func(w *world) {
		writer := w.node()
		writer.save("page", pattern(1, 2*mib))
		writer.close()
		time.Sleep(2 * time.Second) // the segment is finalized
		w.corrupt(w.segments(1)[0], 100)
		a, b := w.node(), w.node()
		first, second := a.open("page", os.O_RDONLY), b.open("page", os.O_RDONLY)
		_, err := a.readAll(first)
		fails(w.t, err, syscall.ENOENT)
		_, err = b.readAll(second) // The cache has removed the file by now.
		fails(w.t, err, syscall.ENOENT)
	})
}

func TestAReaderWhoseFileACacheHasFreedGetsENOENT(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true}, client.FileSystemOptions{Cache: true}, func(w *world) {
		a, b := w.node(), w.node()
		b.save("page", pattern(1, 8*mib))
		reader := a.open("page", os.O_RDONLY)
		a.cut.Store(true)
		must(w.t, b.Remove(w.ctx, "page"))
		time.Sleep(2 * time.Minute) // fake time
		a.cut.Store(false)
		_, err := a.readAll(reader)
		fails(w.t, err, syscall.ENOENT)
	})
}

func TestLostDataOutsideACacheIsNotReportedAsAMissingFile(t *testing.T) {
	inWorld(t, smallCell, client.FileSystemOptions{}, func(w *world) {
		writer := w.node()
		writer.save("model", pattern(1, 2*mib))
		writer.close()
		time.Sleep(2 * time.Second) // the segment is finalized
		w.corrupt(w.segments(1)[0], 100)
		_, err := w.node().load("model")
		if !files.Damaged(err) || errors.Is(err, os.ErrNotExist) {
			w.t.Errorf("the read fails with %v, and should report the damage", err)
		}
	})
}

// A mount opens a file for writing first, and truncates it afterwards. By then the blocks belong to the file's new inode.
func TestAReaderOfACacheKeepsItsVersionWhileTheFileIsWrittenAgain(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true}, client.FileSystemOptions{Cache: true}, func(w *world) {
		a, b, old := w.node(), w.node(), pattern(1, 8*mib)
		b.save("page", old)
		reader := a.open("page", os.O_RDONLY)
		must(w.t, b.open("page", os.O_WRONLY).Close(w.ctx))
		writer := b.open("page", os.O_WRONLY)
		must(w.t, errors.Join(writer.Truncate(w.ctx, 0), writer.Close(w.ctx)))
		time.Sleep(2 * time.Minute) // fake time
		if got, err := a.readAll(reader); err != nil || !bytes.Equal(got, old) {
			w.t.Errorf("the reader gets %d bytes and %v", len(got), err)
		}
	})
}
