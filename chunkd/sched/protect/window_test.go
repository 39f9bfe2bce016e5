package protect

import (
	"testing"
	"testing/synctest"
	"time"

	"strake/chunkd/sched"
	"strake/proto/frame"
)

// fixedLimits has an objective of 2 s, so a window is the bytes of one second.
type fixedLimits struct{ ceiling, reserved int64 }

func (l fixedLimits) SlowedRate(sched.Tag) (int64, int64) { return l.ceiling, l.reserved }
func (l fixedLimits) StrictestObjective() time.Duration   { return 2 * time.Second }

func TestAWindowFollowsItsConnectionsPeakWhileClientsAreLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &Window{Limits: fixedLimits{ceiling: 500 * mib, reserved: mib}, Counter: &Counter{}, ClientLimits: true}
		want := func(when string, carried int, window uint32) {
			t.Helper()
			w.Carried(carried * mib)
			time.Sleep(time.Second)
			var reply frame.Reply
			w.Limit(time.Now(), sched.Tag{Class: training}, &reply)
			if got := reply.Window; got != window*mib {
				t.Errorf("%s, the window has %d MiB, want %d", when, got/mib, window)
			}
		}
		w.Counter.Add(inference, 1, time.Second, Outcome{Requests: 10, ClientLate: 1})
		want("after one late request", 0, 501)
		w.Counter.Add(inference, 1, time.Second, Outcome{Requests: 1, ClientLate: 1})
		want("after two", 0, 17)
		want("at 40 MiB/s", 40, 41)
		want("after a pause", 0, 41)
		time.Sleep(fullLinkTTL)
		want("once clients are on time", 0, 501)
	})
}
