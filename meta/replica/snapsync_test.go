package replica

import (
	"testing"

	"strake/internal/vfs"
)

// unsyncedFile notes the most bytes that were ever written and not synced.
type unsyncedFile struct {
	vfs.File
	now, most int
}

func (f *unsyncedFile) WriteAt(p []byte, _ int64) (int, error) {
	f.now += len(p)
	f.most = max(f.most, f.now)
	return len(p), nil
}

func (f *unsyncedFile) Sync() error { f.now = 0; return nil }

func TestALargeSnapshotIsSyncedAsItIsWritten(t *testing.T) {
	f := &unsyncedFile{}
	w, piece := &writerAt{f: f}, make([]byte, snapBuffer)
	for range 5 * snapSyncEvery / snapBuffer {
		if _, err := w.Write(piece); err != nil {
			t.Fatal(err)
		}
	}
	if f.most != snapSyncEvery {
		t.Errorf("up to %d bytes were unsynced, want %d", f.most, snapSyncEvery)
	}
}
