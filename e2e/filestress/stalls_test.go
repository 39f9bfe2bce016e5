package filestress

import (
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

func TestOnlyAStallOfItsOwnThreadExcusesAStaleOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			errno   unix.Errno
			stall   time.Duration
			excused int
		}{{unix.ESTALE, openStall, 1}, {unix.ESTALE, openStall - 1, 0}, {unix.EIO, openStall, 0}} {
			h, stalled := history{}, time.Hour
			_, err := h.retryIfStalled(func() time.Duration { return stalled }, func() (int, error) {
				time.Sleep(longestPause)
				stalled += c.stall
				return -1, c.errno
			})
			if h.StalledOpens != c.excused || err != c.errno {
				t.Errorf("%+v: %d opens are excused, and the error is %v", c, h.StalledOpens, err)
			}
		}
	})
}
