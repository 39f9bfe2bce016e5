package bounded

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestAHungCallTimesOutAndIsNotRepeatedUntilItReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Call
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
