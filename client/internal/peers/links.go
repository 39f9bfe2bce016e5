package peers

import (
	"sync"
	"time"

	"strake/internal/backlog"
	"strake/internal/layout"
)

// A reply takes time on the link, and waits there behind the others of its connection. That says
// nothing against its server, and a hedge would only add to the load. So the rule is:
//
//	The time in which a connection delivers replies does not count towards a request's lateness,
//	unless its link is much slower than those of the other servers.
//
// The reference is the second slowest of the others. Two bad links are therefore found at once,
// while the busy servers of one segment excuse each other, however idle the rest of the cell is.

const (
	// slowLinkTimes is how many times slower than the reference a link may be.
	slowLinkTimes = 8
	// The speed of a link is remembered for speedFor, and for the last linkSamples servers.
	speedFor    = time.Second
	linkSamples = 16
)

// Transfer follows one request's share of its connection. The zero value has seen no connection.
type Transfer struct {
	conn  backlog.Meter
	began backlog.State
	// due is how many bytes the connection must receive, from then on, to complete the request in order.
	due int64
}

// Offer records an attempt to submit a request to a connection, whose window may be full.
func (t *Transfer) Offer(conn backlog.Meter, bytes int) {
	now := conn.Backlog()
	if conn != t.conn {
		t.conn, t.began = conn, now
	}
	t.due = now.Received - t.began.Received + now.Expected + int64(bytes)
}

// Behind returns the part of an excused time that went to other replies than the request's own.
func (t *Transfer) Behind(excused time.Duration, bytes int) time.Duration {
	if excused == 0 {
		return 0
	}
	return time.Duration(float64(excused) * (1 - float64(bytes)/float64(t.due)))
}

// Links remembers how fast the servers' replies arrive. The zero value is ready, and safe for concurrent use.
type Links struct {
	mu      sync.Mutex
	samples [linkSamples]linkSample // guarded by mu; at most one for a server
}

type linkSample struct {
	server       layout.ServerID
	at           time.Time
	nanosPerByte float64
}

// Excused returns how much of a request's time so far its link explains.
func (l *Links) Excused(server layout.ServerID, t Transfer, now time.Time) time.Duration {
	if t.conn == nil {
		return 0
	}
	state := t.conn.Backlog()
	took, received := state.Transferring-t.began.Transferring, state.Received-t.began.Received
	if took == 0 && received < largeRead { // The usual small read takes no lock.
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.record(linkSample{server, now, float64(took) / float64(max(received, 1))})
	return min(took, time.Duration(slowLinkTimes*l.reference(server, now)*float64(t.due)))
}

// record replaces a server's sample, or else the oldest. mu is held.
func (l *Links) record(sample linkSample) {
	place := 0
	for i, s := range l.samples {
		if s.server == sample.server {
			place = i
			break
		}
		if s.at.Before(l.samples[place].at) {
			place = i
		}
	}
	l.samples[place] = sample
}

// reference returns the time for a byte with which a server is compared. With fewer than two other
// servers that is the one's, or its own. mu is held.
func (l *Links) reference(server layout.ServerID, now time.Time) float64 {
	var own, slowest, second float64
	others := 0
	for _, s := range l.samples {
		switch {
		case s.server == server:
			own = s.nanosPerByte
		case now.Sub(s.at) < speedFor:
			others++
			slowest, second = max(slowest, s.nanosPerByte), max(second, min(slowest, s.nanosPerByte))
		}
	}
	switch others {
	case 0:
		return own
	case 1:
		return slowest
	}
	return second
}
