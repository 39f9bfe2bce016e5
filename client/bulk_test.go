package client

import (
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestLargeWritesLeaveAProcessorToSmallOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, all, end := newBulk(), runtime.GOMAXPROCS(0), make(chan struct{})
		defer close(end)
		var running atomic.Int32
		for range all + 1 {
			go b.do(smallJob+1, func() { running.Add(1); <-end })
		}
		synctest.Wait()
		if got := int(running.Load()); got != max(1, all-1) {
			t.Errorf("%d run on %d processors", got, all)
		}
		b.do(smallJob, func() {}) // if it waited, nothing would end it
	})
}
