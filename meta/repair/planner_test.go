package repair

import (
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/task"
	"strake/meta/repair/reconcile"
)

func TestTheClockSkipsPausesOfTheProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewPlanner(task.Real, reconcile.DefaultLimits(), 2*time.Second)
		c.Begin()
		for step, want := range []struct{ passes, counts time.Duration }{
			{time.Second, time.Second}, {9 * time.Second, 0}, {time.Second, time.Second}, {time.Minute, 0}, {500 * time.Millisecond, 500 * time.Millisecond},
		} {
			before := c.Now()
			time.Sleep(want.passes)
			if got := c.Now() - before; got != want.counts {
				t.Errorf("step %d: %v passed and counted as %v, want %v", step, want.passes, got, want.counts)
			}
		}
	})
}
