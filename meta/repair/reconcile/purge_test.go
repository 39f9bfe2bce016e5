package reconcile

import (
	"slices"
	"testing"
	"time"

	"strake/meta/state"
)

func TestARemovedVolumeIsKeptForADayWhateverLeadersDo(t *testing.T) {
	const removedAt, year = 1_800_000_000 * time.Second, 365 * 24 * time.Hour
	for name, c := range map[string]struct {
		term  time.Duration
		clock func(since time.Duration) (off time.Duration)
	}{
		"a new leader every hour": {time.Hour, func(time.Duration) time.Duration { return 0 }},
		"a clock that is behind":  {year, func(time.Duration) time.Duration { return -year }},
		"a clock that jumps ahead": {year, func(since time.Duration) time.Duration {
			return year * min(since/time.Hour, 1)
		}},
		"clocks that are ahead for a minute after each boot": {time.Hour, func(since time.Duration) time.Duration {
			return year * (1 - min(since%time.Hour/time.Minute, 1))
		}},
	} {
		w := newWorld(t, DefaultLimits(), 2)
		id := w.create("v")
		w.must(state.CloseSession{Session: w.session})
		w.must(state.RemoveVolume{ID: w.next(), Volume: state.VolumeRef{ID: id}, AtUnix: uint64(removedAt / time.Second)})
		since := time.Duration(0)
		for ; since < 48*time.Hour; since += time.Minute {
			now := since % c.term
			if now == 0 {
				w.planner = New(DefaultLimits())
			}
			w.planner.WallClock(removedAt+since+c.clock(since), now)
			if slices.ContainsFunc(w.planner.Plan(w.state.View(), now), func(task Task) bool { _, is := task.(Purge); return is }) {
				break
			}
		}
		if since < 24*time.Hour || since > 24*time.Hour+10*time.Minute {
			t.Errorf("%s: purged after %v", name, since)
		}
	}
}
