package task

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestAHungCallTimesOutAndIsNotRepeatedUntilItReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c BoundedCall
		var group sync.WaitGroup
		disk, began := make(chan struct{}), time.Now()
		c.Run(&group, time.Second, func() { <-disk })
		c.Run(&group, time.Second, func() { t.Error("a second call began while the first hung") })
		if waited := time.Since(began); waited != time.Second {
			t.Errorf("waited %v, want one timeout", waited)
		}
		close(disk)
		group.Wait()
		ran := false
		if c.Run(&group, time.Second, func() { ran = true }); !ran {
			t.Error("no call after the disk recovered")
		}
	})
}

// A server that is stopping reports its devices while its regular heartbeats still do.
func TestConcurrentRunsShareOneCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c BoundedCall
		var callers, group sync.WaitGroup
		var calls atomic.Int32
		disk := make(chan struct{})
		for range 4 {
			callers.Go(func() {
				c.Run(&group, time.Second, func() {
					calls.Add(1)
					<-disk
				})
			})
		}
		callers.Wait()
		close(disk)
		group.Wait()
		if n := calls.Load(); n != 1 {
			t.Errorf("%d calls began, want 1", n)
		}
	})
}
