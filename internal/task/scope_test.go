package task

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestScopeCloseWaitsForTasksAndRefusesNewOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Scope
		var finished atomic.Int32
		for i := range 3 {
			s.Go(func() {
				time.Sleep(time.Duration(i) * time.Second)
				finished.Add(1)
			})
		}
		s.Close()
		if n := finished.Load(); n != 3 {
			t.Errorf("Close returned after %d of 3 tasks", n)
		}
		if s.Go(func() { t.Error("a task ran after Close") }) {
			t.Error("Go succeeded after Close")
		}
		s.Close()
	})
}
