package filestress

import (
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestOnlyAFailedBatchMayLackLines(t *testing.T) {
	batches := []batch{{File: sharedLines, Count: 2}, {File: sharedLines, First: 2, Count: 1, Errno: unix.EIO}}
	a, b, failed := lineOf(0, 0), lineOf(0, 1), lineOf(0, 2)
	for content, valid := range map[string]bool{
		a + b:                   true,
		a + b + failed:          true,
		a + failed:              false,
		b + a:                   false,
		a + b + failed + failed: false,
		a + b + failed[:9]:      false,
		a + b + lineOf(1, 0):    false,
		a + strings.Repeat("\x00", lineBytes) + b: false,
	} {
		if fault := findLines(batches, []byte(content)); (fault == "") != valid {
			t.Errorf("for %q, the checker says %q", content, fault)
		}
	}
}

func TestATroubleExcusesOnlyTheListedFailures(t *testing.T) {
	pause := func(d time.Duration) disruption { return disruption{pause: d, time: span{0, int64(d)}} }
	kill, short, long := disruption{}, pause(10*time.Second), pause(longestPause)
	for _, c := range []struct {
		disruption disruption
		batch      batch
		want       excuse
	}{
		{kill, batch{File: lockedLines}, ""},
		{long, batch{File: lockedLines}, lostLock},
		{long, batch{File: lockedLines, Node: 1}, ""},
		{long, batch{File: lockedLines, Time: span{int64(time.Minute), never}}, ""},
		{kill, batch{File: sharedLines}, ""},
		{short, batch{File: lockedLines}, ""},
		{short, batch{File: sharedLines}, ""},
		{long, batch{File: sharedLines}, overtakenWrite},
		{long, batch{File: firstJob}, ""},
	} {
		c.batch.Errno = unix.EIO
		if got := c.batch.excuseIn(c.disruption); got != c.want {
			t.Errorf("%v: %+v has the excuse %q, want %q", c.disruption, c.batch, got, c.want)
		}
	}
}
