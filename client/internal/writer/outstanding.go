package writer

import (
	"sync"

	"strake/internal/layout"
)

// outstanding counts the appends and syncs that each server has not answered. The zero value
// is ready, and safe for concurrent use.
type outstanding struct {
	mu      sync.Mutex
	servers map[layout.ServerID]*requestCounts // guarded by mu, with its values
}

// requestCounts has the unanswered requests of one server.
type requestCounts struct {
	timeouts        int
	overdue, recent int // sent before and after the last timeout
}

// period is the time between two timeouts of a server.
type period struct {
	counts   *requestCounts
	timeouts int
}

func (o *outstanding) countsOf(server layout.ServerID) *requestCounts {
	if o.servers == nil {
		o.servers = map[layout.ServerID]*requestCounts{}
	}
	c := o.servers[server]
	if c == nil {
		c = &requestCounts{}
		o.servers[server] = c
	}
	return c
}

// sent counts a request. The caller passes the result to ended.
func (o *outstanding) sent(server layout.ServerID) period {
	o.mu.Lock()
	defer o.mu.Unlock()
	c := o.countsOf(server)
	c.recent++
	return period{c, c.timeouts}
}

func (o *outstanding) ended(sent period) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if c := sent.counts; sent.timeouts == c.timeouts {
		c.recent--
	} else {
		c.overdue--
	}
}

// timedOut marks a server's outstanding requests as overdue, and begins a period.
func (o *outstanding) timedOut(server layout.ServerID) period {
	o.mu.Lock()
	defer o.mu.Unlock()
	c := o.countsOf(server)
	*c = requestCounts{timeouts: c.timeouts + 1, overdue: c.overdue + c.recent}
	return period{c, c.timeouts}
}

// overdue reports whether a period is still the current one, and an earlier request is unanswered.
func (o *outstanding) overdue(p period) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return p.timeouts == p.counts.timeouts && p.counts.overdue > 0
}
