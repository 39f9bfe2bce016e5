package mount

import (
	"errors"
	"os"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"strake/files"
)

// A size that is too large would hide another node's growth from reportSize.
func TestAFailedWriteDoesNotRaiseTheSizeThatTheKernelIsThoughtToHave(t *testing.T) {
	dir, s := mountWithSlowWrites(t)
	f, err := os.Create(dir + "/file")
	must(t, err)
	defer f.Close()
	info, err := f.Stat()
	must(t, err)
	number := files.Inode(info.Sys().(*syscall.Stat_t).Ino)
	written, err := f.WriteString("first")
	must(t, err)

	if _, err := f.WriteAt([]byte("."), files.MaxFileBytes); !errors.Is(err, syscall.EFBIG) {
		t.Fatalf("got %v, want EFBIG", err)
	}
	s.inodes.mu.Lock()
	defer s.inodes.mu.Unlock()
	if got := s.inodes.held(number).cache.Save().KernelSize; got != uint64(written) {
		t.Errorf("the mount thinks that the kernel's size is %d, want %d", got, written)
	}
}

// The mount has heard of a version that the node never fetches, so the node's write goes on top of an older one.
func TestARemovedFileKeepsTheSizeOfItsLastWriteWhenTheWriterCloses(t *testing.T) {
	withTwoMounts(t, func(dir string) {
		must(t, os.WriteFile(dir+"/b/file", []byte("old"), 0o644))
		reader, err := os.Open(dir + "/a/file")
		must(t, err)
		defer reader.Close()
		writer, err := os.OpenFile(dir+"/a/file", os.O_WRONLY, 0)
		must(t, err)
		must(t, os.WriteFile(dir+"/b/file", []byte("newer"), 0o644))
		_, err = os.Stat(dir + "/a/file")
		must(t, err)
		must(t, os.Remove(dir+"/b/file"))
		_, err = writer.WriteAt([]byte("."), 99)
		must(t, errors.Join(err, writer.Close()))

		for range 100 { // The kernel reports the close in the background.
			var got unix.Statx_t
			must(t, unix.Statx(int(reader.Fd()), "", unix.AT_EMPTY_PATH|unix.AT_STATX_FORCE_SYNC, unix.STATX_SIZE, &got))
			if got.Size != 100 {
				t.Fatalf("the size is %d, want 100", got.Size)
			}
		}
	})
}
