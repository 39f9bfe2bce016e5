package reconcile

import (
	"testing"
	"time"

	"strake/internal/layout"
)

func TestANewLeaderWaitsWhileSessionsAreStillReturning(t *testing.T) {
	const ttl = 6 * time.Second
	for _, c := range []struct {
		name      string
		returning int           // one each second, besides one session that is dead
		opening   bool          // a new session is opened each second
		want      time.Duration // when the first session expires
	}{
		{"all return at once", 2, false, ttl + time.Second},
		{"new sessions delay nothing", 2, true, ttl + time.Second},
		{"they return slowly", 12, false, 15 * time.Second},
		{"the wait is bounded", 60, false, 5*ttl + time.Second},
	} {
		limits := DefaultLimits()
		limits.SessionTTL = ttl
		w := newWorld(t, limits, 0)
		var away, back []layout.SessionID
		for range c.returning {
			w.newSession()
			away = append(away, w.session)
		}
		for w.now < time.Hour && len(w.planner.Plan(w.state.View(), w.now)) == 0 {
			w.now += time.Second
			if len(away) > 0 {
				away, back = away[1:], append(back, away[0])
			}
			if c.opening {
				w.newSession()
				back = append(back, w.session)
			}
			for _, id := range back {
				w.planner.Kept(id, w.now)
			}
		}
		if w.now != c.want {
			t.Errorf("%s: the first session expired after %v, want %v", c.name, w.now, c.want)
		}
	}
}
