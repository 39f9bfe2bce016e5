package transport

import (
	"math"
	"sync/atomic"
	"time"
)

// lateReplies counts the replies that met an enforced objective at the server, but had missed it by the
// time that they reached the client. The next request reports them. Connections of classes without an
// enforced objective never read the clock.
type lateReplies struct {
	timed atomic.Bool // a reply has named an objective
	count atomic.Uint32
}

// start returns the start time of a call, or the zero time if calls are not timed.
func (l *lateReplies) start() (now time.Time) {
	if l.timed.Load() {
		now = time.Now()
	}
	return now
}

func (l *lateReplies) replied(start time.Time, objective time.Duration) {
	switch {
	case objective == 0:
	case start.IsZero():
		l.timed.Store(true)
	case time.Since(start) > objective:
		l.count.Add(1)
	}
}

// take returns the count, and resets it.
func (l *lateReplies) take() uint16 {
	if l.count.Load() == 0 {
		return 0
	}
	return uint16(min(l.count.Swap(0), math.MaxUint16))
}
