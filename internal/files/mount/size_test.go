package mount

import (
	"errors"
	"os"
	"syscall"
	"testing"

	"strake/internal/files"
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
