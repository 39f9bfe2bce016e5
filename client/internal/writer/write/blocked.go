package write

import (
	"time"

	"strake/internal/layout"
)

// Blocked returns the server that the oldest unacknowledged stripe is waiting for, and for how long. A
// stripe whose segment was abandoned with a reply outstanding is attributed to that server until it has a
// new segment. Server 0 means that the stripe waits for a segment or for space. ok is false if no stripe
// waits.
func (c *Core) Blocked(now time.Duration) (server layout.ServerID, wait time.Duration, ok bool) {
	e := c.entry(c.acked + 1)
	if e == nil {
		return 0, 0, false
	}
	server, since, ok := e.blockedOn()
	if e.seg == nil && c.noRoom {
		server = 0
	}
	return server, now - since, ok
}

// Waits returns the server that is holding the writer up, and for how long. It checks the oldest
// unacknowledged stripe, then the pending writes, then the oldest sync. Server 0 means that the writer is
// waiting for a segment. ok is false if nothing waits.
func (c *Core) Waits(now time.Duration) (server layout.ServerID, wait time.Duration, ok bool) {
	if c.err != nil {
		return 0, 0, false
	}
	server, wait, ok = c.Blocked(now)
	if ok {
		return server, wait, true
	}
	if c.need && c.pending.Len() > 0 {
		return 0, now - c.pending.At(0).at, true
	}
	for _, d := range c.round {
		if w := now - d.sync.SentAt; !ok || w > wait {
			server, wait, ok = d.server.id, w, true
		}
	}
	return server, wait, ok
}
