package replica

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"strake/internal/vfs"
)

// directFile keeps its content, and counts the bytes that could not have passed the page cache.
type directFile struct {
	vfs.File
	content []byte
	cached  int
}

func (f *directFile) WriteDirect(p []byte, off int64, _ bool) (int, error) {
	if off%vfs.DirectAlign != 0 || len(p)%vfs.DirectAlign != 0 {
		f.cached += len(p)
	}
	f.content = append(f.content[:off], p...)
	return len(p), nil
}

func TestOnlyTheEndOfASnapshotIsCached(t *testing.T) {
	f, want := &directFile{}, make([]byte, 7*snapWrite+123)
	rand.NewChaCha8([32]byte{}).Read(want)
	w, rest := newDirectWriter(f), want
	for _, n := range []int{37, 0, 3*snapWrite + 1, snapWrite - 38, snapWrite, len(want)} {
		n = min(n, len(rest))
		if got, err := w.Write(rest[:n]); got != n || err != nil {
			t.Fatalf("wrote %d of %d bytes: %v", got, n, err)
		}
		rest = rest[n:]
	}
	if err := w.Flush(); err != nil || !bytes.Equal(f.content, want) || f.cached != 123 {
		t.Errorf("the file has %d of %d bytes, %d of them cached: %v", len(f.content), len(want), f.cached, err)
	}
}
