package rebuild

import (
	"testing"
	"time"
)

func TestOnlyTheFirstRebuildsAreSpreadOut(t *testing.T) {
	var s stagger
	now := time.Now()
	for _, c := range []struct{ after, most time.Duration }{
		{0, staggerOver}, {staggerOver / 2, staggerOver / 2}, {staggerAfter, 0}, {staggerAfter, 0}, {2 * staggerAfter, staggerOver},
	} {
		now = now.Add(c.after)
		var longest time.Duration
		for range 100 {
			longest = max(longest, s.delay(now))
		}
		if longest > c.most || longest < c.most/2 {
			t.Errorf("%v later: waits of up to %v, want nearly %v", c.after, longest, c.most)
		}
	}
}
