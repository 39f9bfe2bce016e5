package device

import (
	"log/slog"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/layout"
	"strake/internal/vfs/faultfs"
	"strake/internal/vfs/memfs"
)

// The index writes its log and its tables concurrently, so two writes can find the disk full before either releases the reserve.
func TestEveryWriteOfTheIndexIsRetriedWithTheReserve(t *testing.T) {
	mem, dev := memfs.New(memfs.Options{Capacity: 8 << 20}), New()
	if err := NewBallast(dev.Guard(mem, DataTraffic, nil), slog.New(slog.DiscardHandler), layout.UUID{}, 0).Prepare(); err != nil {
		t.Fatal(err)
	}
	index := dev.Guard(mem, IndexTraffic, nil)
	for write := range 2 {
		if !index.retryWithReserve(syscall.ENOSPC) {
			t.Errorf("write %d is not retried", write)
		}
	}
}

func TestAWriteInFlightCannotTakeTheReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memfs.New(memfs.Options{Capacity: 8 << 20})
		disk := faultfs.NewFault(mem)
		b := NewBallast(New().Guard(disk, DataTraffic, nil), slog.New(slog.DiscardHandler), layout.UUID{}, 0)
		if err := b.Prepare(); err != nil {
			t.Fatal(err)
		}
		f, err := b.DataFiles().Create("shard")
		if err != nil {
			t.Fatal(err)
		}
		proceed := make(chan struct{})
		disk.Hook(func(faultfs.Op) error {
			<-proceed
			return nil
		})
		go f.WriteAt([]byte{1}, 0)
		synctest.Wait()
		disk.Heal()
		released := make(chan bool, 1)
		go func() { released <- b.release() }()
		time.Sleep(time.Second)
		if _, err := mem.Stat(ReserveFile); err != nil {
			t.Errorf("the reserve during the write: %v", err)
		}
		close(proceed)
		if !<-released {
			t.Error("the reserve was not released after the write")
		}
	})
}
