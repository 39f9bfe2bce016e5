package session

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/layout"
	"strake/internal/task"
)

// An outage lasts for minutes, and all readers of a cell feel it at once.
func TestRechecksInVainGrowRare(t *testing.T) {
	for _, apart := range []time.Duration{time.Millisecond, 300 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			questions, longest := 0, 0
			r := rechecker{rt: task.Real, tasks: &task.Scope{}, ask: func(list []layout.SegmentID) bool {
				questions, longest = questions+1, max(longest, len(list))
				return false
			}}
			for id := range layout.SegmentID(time.Minute / apart) {
				r.add(t.Context(), id)
				time.Sleep(apart)
			}
			r.tasks.Close()
			if most := int(time.Minute/recheckBackoff.Max) + 10; questions > most || longest > maxLookup {
				t.Errorf("a miss every %v: %d questions in a minute, of up to %d segments; want at most %d of %d", apart, questions, longest, most, maxLookup)
			}
		})
	}
}

func TestARecheckIsPromptAfterAMoveAndAfterAQuietTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		asked := make(chan time.Time)
		r := rechecker{rt: task.Real, tasks: &task.Scope{}, ask: func([]layout.SegmentID) bool { asked <- time.Now(); return true }}
		for _, quiet := range []time.Duration{0, 0, 0, time.Minute, 0} {
			time.Sleep(quiet)
			added := time.Now()
			r.add(ctx, 1)
			if took := (<-asked).Sub(added); took > recheckBackoff.First {
				t.Errorf("asked after %v, following a quiet of %v", took, quiet)
			}
		}
		cancel()
		r.tasks.Close()
	})
}
