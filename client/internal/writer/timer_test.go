package writer

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/task"
)

// A writer whose server hangs gets no replies, so only each tick requests the next.
func TestATimerRunsAgainThoughTheTimeCameDuringItsRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		var runs []time.Duration
		var ticks *timer
		ticks = startTimer(task.Real, func() {
			if runs = append(runs, time.Since(begun)); len(runs) < 3 {
				ticks.wakeAt(time.Now().Add(time.Millisecond))
				time.Sleep(2 * time.Millisecond) // the wait for a mutex, or a processor
			}
		})
		ticks.wakeAt(begun.Add(time.Second))
		ticks.wakeAt(begun.Add(time.Millisecond))
		time.Sleep(time.Minute)
		ticks.stop()
		if want := []time.Duration{time.Millisecond, 3 * time.Millisecond, 5 * time.Millisecond}; !slices.Equal(runs, want) {
			t.Errorf("runs at %v, want at %v", runs, want)
		}
	})
}
