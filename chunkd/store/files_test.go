package store

import (
	"bytes"
	"compress/flate"
	"io"
	"sync/atomic"
	"syscall"
	"testing"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/device"
	"strake/chunkd/store/internal/index"
	"strake/internal/errs"
	"strake/internal/vfs/faultfs"
)

func opens(op faultfs.Op) bool {
	return op.Kind == faultfs.OpOpen || op.Kind == faultfs.OpCreate || op.Kind == faultfs.OpSyncDir || op.Kind == faultfs.OpList
}

func TestALackOfDescriptorsIsWaitedOut(t *testing.T) {
	disk := faultfs.NewFault(formatted(t, newMem()))
	var calls atomic.Int64
	disk.Hook(func(op faultfs.Op) error {
		if opens(op) && op.Path != device.SuperblockFile && calls.Add(1)%2 == 1 {
			return syscall.EMFILE
		}
		return nil
	})
	s := opened(t, disk)
	ok(t, s.Create(testSpec(1)))
	ok(t, s.Append(unitOf(1, 5, 1, 0, 16<<10)))
	synced(t, s, 1)
	ok(t, s.Close())
}

func TestALackOfDescriptorsFailsNeitherDeviceNorShard(t *testing.T) {
	disk := faultfs.NewFault(formatted(t, newMem()))
	s := opened(t, disk)
	disk.Hook(func(op faultfs.Op) error {
		if op.Kind == faultfs.OpSyncDir && op.Path == device.ShardDir {
			return syscall.EMFILE
		}
		return nil
	})
	is(t, s.Create(testSpec(1)), errs.Unavailable)
	disk.Heal()
	ok(t, s.Create(testSpec(1)))
	is(t, device.New().WrapRead(syscall.EMFILE, "read"), errs.Unavailable)
	ok(t, s.Close())
}

func TestOpenDataFilesStayWithinTheLimit(t *testing.T) {
	opts := testOptions
	opts.OpenFiles = LeastFiles
	s, err := Open(formatted(t, newMem()), format.Superblock{}, opts)
	ok(t, err)
	for i := 1; i <= 20; i++ {
		ok(t, s.Create(testSpec(segment(i))))
		ok(t, s.Append(unitOf(segment(i), 5, 1, 0, 16<<10)))
		synced(t, s, segment(i))
	}
	if n := s.files.Len(); n == 0 || fixedFiles+2*n > LeastFiles {
		t.Errorf("%d data files are open", n)
	}
	ok(t, s.Close())
}

func TestTheReserveCannotBeCompressed(t *testing.T) {
	disk := formatted(t, newMem())
	ok(t, opened(t, disk).Close())
	reserve, err := index.ReadAll(disk, device.ReserveFile)
	ok(t, err)
	var packed bytes.Buffer
	w, err := flate.NewWriter(&packed, flate.BestSpeed)
	ok(t, err)
	_, err = io.Copy(w, bytes.NewReader(reserve))
	ok(t, err)
	ok(t, w.Close())
	if len(reserve) == 0 || packed.Len() < len(reserve) {
		t.Errorf("%d bytes compress to %d", len(reserve), packed.Len())
	}
}

// Raising this number makes devices unreadable for earlier releases.
func TestTheIndexFormatIsPinned(t *testing.T) {
	if index.Version != 24 {
		t.Errorf("the index has format %d, want 24", index.Version)
	}
}
