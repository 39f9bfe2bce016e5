package device

import (
	"errors"
	"io/fs"
	"syscall"
	"testing"

	"strake/internal/errs"
	"strake/internal/vfs/faultfs"
	"strake/internal/vfs/memfs"
)

func TestAFailedSyncTakesTheDeviceOutOfService(t *testing.T) {
	disk, dev := faultfs.NewFault(memfs.New(memfs.Options{})), New()
	data, index := dev.Guard(disk, DataTraffic, nil), dev.Guard(disk, IndexTraffic, nil)
	f, err := data.Create("a")
	if err != nil {
		t.Fatal(err)
	}
	disk.Hook(func(faultfs.Op) error { return syscall.EIO })
	if err := f.Sync(); errs.KindOf(err) != errs.Unavailable {
		t.Errorf("the sync: %v", err)
	}
	disk.Heal()
	<-dev.Failed
	if err := f.Sync(); errs.KindOf(err) != errs.Unavailable {
		t.Errorf("a later sync, which the disk would accept: %v", err)
	}
	// Pebble must see no error, and its writes must not reach the disk.
	if _, err := index.Create("b"); err != nil {
		t.Errorf("the index was told: %v", err)
	}
	if _, err := disk.Stat("b"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the index's file on the disk: %v", err)
	}
}
