package namelease

import (
	"time"

	"strake/files"
)

const (
	// quietFor is how long an object must go without changes by other nodes before it is leased with a listing.
	quietFor = 500 * time.Millisecond
	// A listing is not leased for shortestBackoff after its first conflict, and for longestBackoff at most.
	shortestBackoff, longestBackoff = time.Second, time.Minute
	// A node that has delayed a change gets no lease for pauseFactor times that delay, up to longestPause.
	pauseFactor  = 20
	longestPause = 4 * time.Second
	// Events are occasional if they come once in occasionalGap, apart from a burst of occasionalBurst.
	occasionalGap, occasionalBurst = 200 * time.Millisecond, 5
)

// load is a leaky bucket, whose level is a duration that drains in real time. The zero value is empty.
type load struct{ emptyAt time.Time }

// plus returns the load with an amount added, up to the level most.
func (l load) plus(amount, most time.Duration, now time.Time) load {
	level := max(l.emptyAt.Sub(now), 0)
	return load{now.Add(min(level+amount, most))}
}

func (l load) exceeds(level time.Duration, now time.Time) bool { return l.emptyAt.Sub(now) > level }

// plusEvent counts an event for isFrequent.
func (l load) plusEvent(now time.Time) load {
	return l.plus(occasionalGap, 2*occasionalBurst*occasionalGap, now)
}

// isFrequent reports whether one more event would be more than occasional.
func (l load) isFrequent(now time.Time) bool {
	return l.exceeds((occasionalBurst-1)*occasionalGap, now)
}

// lastChange describes the recent changes of one object.
type lastChange struct {
	clock files.Clock
	by    files.Session
	// at is the time of the latest change, and otherAt is the time of the latest change by a different session.
	at, otherAt time.Time
	changes     load
}

func (l lastChange) followedBy(by files.Session, clock files.Clock, now time.Time) lastChange {
	if by != l.by {
		l.otherAt = l.at
	}
	return lastChange{clock, by, now, l.otherAt, l.changes.plusEvent(now)}
}

// isQuiet reports whether no other session has changed the object recently.
func (l lastChange) isQuiet(session files.Session, now time.Time) bool {
	if session == l.by {
		return now.Sub(l.otherAt) >= quietFor
	}
	return now.Sub(l.at) >= quietFor
}

// backoff is a period during which a listing is not leased.
type backoff struct {
	until  time.Time
	length time.Duration
}

// extended returns the backoff after a conflict. Conflicts during a backoff do not extend it, so a
// change that conflicts with many holders counts once.
func (b backoff) extended(now time.Time) backoff {
	if now.Before(b.until) {
		return b
	}
	length := min(max(2*b.length, shortestBackoff), longestBackoff)
	return backoff{now.Add(length), length}
}

// delay returns how long the current recall has made changes wait.
func (h *holder) delay(now time.Time) time.Duration {
	return min(now.Sub(h.recalledAt), h.until.Sub(h.recalledAt))
}

// chargeDelay is called when a node has confirmed a revocation that a change waited for, or its lease has expired.
func (h *holder) chargeDelay(now time.Time) {
	h.delays = h.delays.plus(pauseFactor*h.delay(now), 2*longestPause, now)
}

// isSlow reports whether changes have lately waited for a node for more than one part in pauseFactor of the time.
func (h *holder) isSlow(now time.Time) bool { return h.delays.exceeds(longestPause, now) }

// backOff is called when a node's cache was recalled for a change, and the node has dropped it or its lease
// has expired. It denies the node leases in proportion to the delay that it has caused, and leases on
// listings for shortestBackoff.
func (h *holder) backOff(now time.Time) {
	delay := h.delay(now)
	ended := h.recalledAt.Add(delay)
	h.pausedUntil = ended.Add(min(pauseFactor*delay, longestPause))
	h.listsFrom = ended.Add(shortestBackoff)
}
