package write

import (
	"time"

	"strake/internal/layout"
)

// scan looks for participants that are late and asks for a move from their
// servers. One that may take up to MaxLate is pinged before, so that its silence is
// known by then, whatever the budget says.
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

// debt is an answer that a participant owes.
type outstanding struct {
	requestKey
	server        *server
	times         *replyTimes // of such answers
	sentAt, start time.Duration
}

// eachDebt calls f with all answers that are waited for.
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

// leaveIfLate leaves a server that owes an answer for longer than it may.
func (c *Core) abandonIfLate(now time.Duration, v *server) {
	late := false
	c.eachOutstanding(func(d outstanding) {
		if d.server == v && !late && c.overdue(now, d) {
			late, c.timeoutFloor.timedOut, c.timeoutFloor.sentAt = true, d.requestKey, d.sentAt
		}
	})
	if late {
		c.abandonServer(now, v)
	}
}

// overdue: a few times the server's recent p99 past its turn, or MaxBehind past its
// sending, provided that others have answered since (else we or the network are slow, and
// a move wouldn't help); MaxLate past its turn in any case.
func (c *Core) overdue(now time.Duration, d outstanding) bool {
	age := now - d.start
	slow := age > c.timeoutFloor.current(now) && age > d.times.limit() || now-d.sentAt > MaxBehind
	return age > MaxLate || slow && c.peers.othersAnswered(d.server, d.sentAt)
}

// MoveGranted answers a RequestMove. One that is refused is asked for again soon,
// whenever the budget has something: a server that is gone by then needs none.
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

// Pinged answers a Ping. A server that is silent is left if it is late, without the budget.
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

// Blocked names the server that the oldest acknowledgement waits for, and since how
// long. A stripe that was taken off a segment because a server did not answer waits for
// that server also while no other segment can be had. Server 0: it waits for a segment,
// or for room. ok is false when nothing waits.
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

// P99 is a server's recent 99th percentile of append times; 0 while unknown.
func (c *Core) P99(id layout.ServerID) time.Duration {
	if s := c.peers.servers[id]; s != nil {
		return s.appends.p99()
	}
	return 0
}
