package fleet

import (
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/layout"
	"strake/internal/task"
)

func TestOnlyAServerThatPausesAloneIsPausingAndOnlyForAWhile(t *testing.T) {
	for _, c := range []struct {
		servers, paused layout.ServerID
		want            bool
	}{{6, 1, true}, {6, 6, false}, {1, 1, false}} {
		synctest.Test(t, func(t *testing.T) {
			l := NewLiveness(task.Real, 3*time.Second)
			run := func(beats int, paused layout.ServerID) {
				for beat := range beats {
					time.Sleep(500 * time.Millisecond)
					for id := range c.servers {
						if id >= paused || beat%8 < 5 {
							l.Report(id+1, nil)
						}
					}
				}
			}
			run(80, c.paused)
			if l.Pausing(1) != c.want || l.Pausing(6) {
				t.Errorf("%+v: got %v for the first server, and %v for the last", c, l.Pausing(1), l.Pausing(6))
			}
			run(360, 0)
			if l.Pausing(1) {
				t.Errorf("%+v: it is still pausing after three steady minutes", c)
			}
		})
	}
}
