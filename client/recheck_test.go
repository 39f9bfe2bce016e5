package client

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/layout"
)

// An outage lasts for minutes, and all readers of a cell feel it at once.
func TestRechecksInVainGrowRare(t *testing.T) {
	for _, apart := range []time.Duration{time.Millisecond, 300 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			questions, longest := 0, 0
			r := rechecker{ask: func(list []layout.SegmentID) bool {
				questions, longest = questions+1, max(longest, len(list))
				return false
			}}
			for id := range layout.SegmentID(time.Minute / apart) {
				r.add(t.Context(), id)
				time.Sleep(apart)
			}
			r.done.close()
			if most := int(time.Minute/recheckMost) + 10; questions > most || longest > maxRechecks {
				t.Errorf("a miss every %v: %d questions in a minute, of up to %d segments; want at most %d of %d", apart, questions, longest, most, maxRechecks)
			}
		})
	}
}

func TestARecheckIsPromptAfterAMoveAndAfterAQuietTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		life, die := context.WithCancel(t.Context())
		asked := make(chan time.Time)
		r := rechecker{ask: func([]layout.SegmentID) bool { asked <- time.Now(); return true }}
		for _, quiet := range []time.Duration{0, 0, 0, time.Minute, 0} {
			time.Sleep(quiet)
			added := time.Now()
			r.add(life, 1)
			if took := (<-asked).Sub(added); took > recheckFirst {
				t.Errorf("asked after %v, following a quiet of %v", took, quiet)
			}
		}
		die()
		r.done.close()
	})
}
