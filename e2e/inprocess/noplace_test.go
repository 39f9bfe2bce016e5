package inprocess

import (
	"slices"
	"strings"
	"testing"
	"time"

	"strake/client"
)

// Two of four servers are enough to decide a 2+2 volume, and too few to copy its tail to.
func TestARecoveryWithoutAPlaceForTheTailSaysSo(t *testing.T) {
	bubble(t, func(t *testing.T) {
		timing := quick()
		timing.RecoverAfter = time.Hour // no janitor takes the lease in between
		c := start(t, Options{Chunkds: 4, Timing: timing})
		first, v := volume(t, c, 64*mib, 2, 2)
		want := pattern(7, 64<<10)
		write(t, v, want, 0)
		flush(t, v)
		first.Abandon()
		KillAll(c.Chunkds[:2]...)
		next := c.Dial()
		c.WaitUp(next, 2)
		_, err := next.Open(t.Context(), "v", forced)
		fails(t, "a recovery with two servers left", err, client.ErrFrozen)

		e, err := next.ExplainVolume(t.Context(), "v")
		if err != nil {
			t.Fatal(err)
		}
		why := e.Volume.Undecided
		if !strings.Contains(why, "copy the log's tail") || !strings.Contains(why, "3 are needed") {
			t.Errorf("the volume is %s, for this reason: %q", e.Volume.State, why)
		}
		if !slices.ContainsFunc(e.Findings, func(f client.Finding) bool { return f.Text == "it can't be recovered: "+why }) {
			t.Errorf("explain finds %+v", e.Findings)
		}

		for _, s := range c.Chunkds[:2] {
			s.Restart()
		}
		c.WaitUp(next, 4)
		c.Eventually("it is recovered", func() (err error) {
			v, err = next.Open(t.Context(), "v", forced)
			return err
		})
		holds(t, v, want, 0)
		if info, err := next.Volume(t.Context(), "v"); err != nil || info.Undecided != "" {
			t.Errorf("after the recovery: %q, %v", info.Undecided, err)
		}
		closed(t, v)
	})
}
