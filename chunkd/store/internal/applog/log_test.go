package applog

import (
	"runtime"
	"sync"
	"testing"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/device"
	"strake/internal/layout"
	"strake/internal/vfs/faultfs"
	"strake/internal/vfs/memfs"
)

func ok(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// The test holds the first write until all other commits wait for the next one.
func TestCommitsThatWaitShareOneWrite(t *testing.T) {
	const writers = 7
	disk, dev := faultfs.NewFault(memfs.New(memfs.Options{})), device.New()
	ok(t, disk.MkdirAll(device.LogDir))
	l := New(dev.Guard(disk, device.LogTraffic, nil), dev, device.Unqueued{}, [16]byte{1}, func() {})
	defer l.Close()
	l.Resume(0, 0, 0)
	ok(t, l.Prepare(64<<10))
	l.Start()
	waiting := func() int {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.waiting == nil {
			return 0
		}
		return len(l.waiting.records)
	}
	start, before, writes := l.next, dev.Syncs.Load(), 0
	disk.Hook(func(op faultfs.Op) error { // runs under l.writeMu
		if op.Kind != faultfs.OpWrite {
			return nil
		}
		for writes++; writes == 1 && waiting() < writers-int(l.next-start); {
			runtime.Gosched()
		}
		return nil
	})
	var pool Pool
	var group sync.WaitGroup
	for range writers {
		head := format.LogHead{Payload: layout.BlockSize}
		r := pool.Get(head.Len())
		r.Head = head
		group.Go(func() {
			if err := l.Commit([]*Record{r}); err != nil || r.File == nil {
				t.Errorf("commit: %v, into file %v", err, r.File)
			}
		})
	}
	group.Wait()
	if syncs := dev.Syncs.Load() - before; writes > 2 || syncs > 2 {
		t.Errorf("%d commits took %d writes and %d syncs, want at most 2", writers, writes, syncs)
	}
}
