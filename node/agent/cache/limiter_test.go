package cache

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/vfs"
)

// serialFile serves its reads in the order of their arrival, at 1 GiB a second.
type serialFile struct {
	vfs.File
	mu     sync.Mutex
	idleAt time.Time
}

func (f *serialFile) ReadAt(p []byte, off int64) (int, error) {
	f.mu.Lock()
	wait := max(time.Until(f.idleAt), 0) + time.Duration(len(p))*time.Second>>30
	f.idleAt = time.Now().Add(wait)
	f.mu.Unlock()
	time.Sleep(wait)
	return f.File.ReadAt(p, off)
}

func TestAHitDoesNotWaitBehindTheHitsOfACrowd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, newDisk(), 4)
		defer c.Close()
		slot := Span{Key: Key{Cell: 1, Segment: 1}, End: SlotSize}
		read(t, c, 1, 0, SlotSize)
		c.data = &serialFile{File: c.data}
		timeToRead := func(class string, s Span) time.Duration {
			began := time.Now()
			if !c.Read(t.Context(), class, s, make([]byte, s.Len())) {
				t.Errorf("a read of class %s has missed", class)
			}
			return time.Since(began)
		}
		block := Span{Key: slot.Key, End: BlockSize}
		timeToRead("inference", block)

		var crowd sync.WaitGroup
		began := time.Now()
		for range 256 {
			crowd.Go(func() { timeToRead("training", slot) })
		}
		synctest.Wait()
		if took := timeToRead("inference", block); took > 3*time.Millisecond {
			t.Errorf("inference has waited for %v", took)
		}
		crowd.Wait()
		if took := time.Since(began); took > 64*time.Millisecond {
			t.Errorf("the crowd's 64 MiB took %v, so the disk was idle", took)
		}
		if len(c.limiter.flowQueues) > 1 {
			t.Errorf("%d idle flows are remembered", len(c.limiter.flowQueues))
		}
	})
}
