package rebuild

import (
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
)

func TestARebuildWaitsAMomentForTheTaskBeforeIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j, key := &Rebuilder{busy: map[layout.ShardKey]struct{}{}}, layout.ShardKey{Segment: 1}
		end, _ := j.Claim(key)
		time.AfterFunc(3*claimPause, end)
		for _, want := range []errs.Kind{errs.OK, errs.Busy} { // the second task never ends
			if _, err := j.claimWithRetry(t.Context(), key); errs.KindOf(err) != want {
				t.Errorf("got %v, want %v", err, want)
			}
		}
	})
}
