package write

import (
	"time"

	"strake/internal/layout"
)

// scan requests a failover from each server that is late. It pings a server whose request is approaching
// MaxLate. If that server is unresponsive, the core then knows in time and can leave it without the budget.
func (c *Core) scan(now time.Duration) {
	c.scanAt = now + scanEvery
	c.eachOutstanding(func(d outstanding) {
		switch v, late := d.server, c.overdue(now, d); {
		case v.asked:
		case late && now >= v.moveAt:
			v.asked = true
			c.do(Action{Kind: RequestMove, Server: v.id})
		case !late && now-d.start > MaxLate-PingTimeout && !v.pinged && now >= v.pingAt:
			v.pinged = true
			c.do(Action{Kind: Ping, Server: v.id})
		}
	})
}

// outstanding is a request that a participant has not answered.
type outstanding struct {
	requestKey
	server        *server
	times         *replyTimes   // the server's latency for this kind of request
	sentAt, start time.Duration // the timeout runs from start
}

// eachOutstanding calls f for each outstanding append and sync.
func (c *Core) eachOutstanding(f func(outstanding)) {
	for _, e := range c.flight {
		for p := e.parts &^ e.stored; p != 0; p &= p - 1 {
			i, _ := p.Nth(0)
			d, o := e.seg.shards[i].device, requestKey{append: Reply{Seq: e.stripe.Header.Seq, Copy: e.stripe.Copy, Shard: i}}
			f(outstanding{o, d.server, &d.server.appends, e.sentAt, d.timerStart(e.sentAt)})
		}
	}
	for _, d := range c.round {
		f(outstanding{requestKey{sync: d.sync.ID}, d.server, &d.server.syncs, d.sentAt, max(d.sentAt, d.syncBehind)})
	}
}

// abandonIfLate abandons a server if it has an overdue request.
func (c *Core) abandonIfLate(now time.Duration, v *server) {
	late := false
	c.eachOutstanding(func(d outstanding) {
		if d.server == v && !late && c.overdue(now, d) {
			late, c.timeoutFloor.timedOut, c.timeoutFloor.sentAt = true, d.requestKey, d.sentAt
		}
	})
	if late {
		c.abandonServer(now, v)
		v.timedOut = c.timeoutFloor.timedOut
	}
}

// staleReply notes what a reply that no longer counts says of a timeout. shardGone also shows
// that the server works, because the abandoned shard may have been sealed in the meantime.
func (c *Core) staleReply(now time.Duration, o requestKey, f fault) {
	if f != none && f != retryable && f != shardGone {
		return
	}
	if s := c.peers.servers[o.append.Server]; s != nil {
		c.congestion.staleReply(now, s, now-o.append.SentAt, c.peers.order)
	}
	o.append = Reply{Seq: o.append.Seq, Copy: o.append.Copy, Shard: o.append.Shard}
	c.timeoutFloor.staleReply(now, o)
	for _, s := range c.peers.order {
		s.caughtUp = s.caughtUp || s.timedOut == o
	}
}

// UseLateServers stops avoiding the servers that were only late and have answered since. That is
// for a shortage of space, which narrower segments would make worse. It reports whether other
// servers are still avoided.
func (c *Core) UseLateServers(now time.Duration) (avoiding bool) {
	for _, s := range c.peers.order {
		if s.caughtUp {
			s.avoidUntil = 0
		}
		avoiding = avoiding || s.avoidUntil > now
	}
	return avoiding
}

// overdue reports whether a request has timed out. Unless the link is congested, it always has at MaxLate after
// d.start. It times out sooner if it exceeds both the server's latency limit and the floor, or was sent over MaxBehind ago. Those
// two cases apply only if another server has answered a request that is no older. Otherwise the client or the
// network is slow, and a failover would not help.
func (c *Core) overdue(now time.Duration, d outstanding) bool {
	if congested, late := c.congestion.overdue(now, d); congested {
		return late
	}
	age := now - d.start
	slow := age > c.timeoutFloor.current(now) && age > d.times.limit() || now-d.sentAt > MaxBehind
	return age > MaxLate || slow && c.peers.othersAnswered(d.server, d.sentAt)
}

// MoveGranted answers a RequestMove. A refused request is retried within maxMoveRetry even if retryAfter is
// longer, because a server that has become unresponsive by then can be left without the budget.
func (c *Core) MoveGranted(now time.Duration, id layout.ServerID, granted bool, retryAfter time.Duration) {
	s := c.peers.servers[id]
	if c.err != nil || s == nil || !s.asked {
		return
	}
	s.asked = false
	if granted {
		c.abandonIfLate(now, s)
	} else {
		s.moveAt = now + min(max(retryAfter, retryFirst), maxMoveRetry)
	}
	c.step(now)
}

// Pinged answers a Ping. A server that is unresponsive and late is abandoned without using the budget.
func (c *Core) Pinged(now time.Duration, id layout.ServerID, silent bool) {
	s := c.peers.servers[id]
	if c.err != nil || s == nil || !s.pinged {
		return
	}
	s.pinged, s.pingAt = false, now+maxMoveRetry
	if silent {
		c.abandonIfLate(now, s)
	}
	c.step(now)
}

// Blocked returns the server that the oldest unacknowledged stripe is waiting for, and for how long. A stripe
// that was displaced with a reply outstanding is attributed to that server until it has a new segment. Server
// 0 means that the stripe waits for a segment or for space. ok is false if no stripe waits.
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
		if w := now - d.sentAt; !ok || w > wait {
			server, wait, ok = d.server.id, w, true
		}
	}
	return server, wait, ok
}

// P99 is a server's recent 99th percentile of append times; 0 while unknown.
func (c *Core) P99(id layout.ServerID) time.Duration {
	if s := c.peers.servers[id]; s != nil {
		return s.appends.p99()
	}
	return 0
}
