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
)

// lastChange describes the recent changes of one object.
type lastChange struct {
	clock files.Clock
	by    files.Session
	// at is the time of the latest change, and otherAt is the time of the latest change by a different session.
	at, otherAt time.Time
}

func (l lastChange) followedBy(by files.Session, clock files.Clock, now time.Time) lastChange {
	if by != l.by {
		l.otherAt = l.at
	}
	return lastChange{clock, by, now, l.otherAt}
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

// backOff is called when a node's cache was recalled for a change, and the node has dropped it or its lease
// has expired. It denies the node leases in proportion to the delay that it has caused, and leases on
// listings for shortestBackoff.
func (h *holder) backOff(now time.Time) {
	if h.until.Before(now) {
		now = h.until
	}
	h.pausedUntil = now.Add(min(pauseFactor*now.Sub(h.recalledAt), longestPause))
	h.listsFrom = now.Add(shortestBackoff)
}
