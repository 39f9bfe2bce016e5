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
	c.eachDebt(func(d debt) {
		switch v, late := d.server, c.overdue(now, d); {
		case v.asked:
		case late && now >= v.moveAt:
			v.asked = true
			c.do(Action{Kind: RequestMove, Server: v.id})
		case !late && now-d.turn > MaxLate-PingTimeout && !v.pinged && now >= v.pingAt:
			v.pinged = true
			c.do(Action{Kind: Ping, Server: v.id})
		}
	})
}

// debt is an answer that a participant owes.
type debt struct {
	owed
	server       *server
	usual        *replyTimes // of such answers
	sentAt, turn time.Duration
}

// eachDebt calls f with all answers that are waited for.
func (c *Core) eachDebt(f func(debt)) {
	for _, e := range c.flight {
		for p := e.parts &^ e.stored; p != 0; p &= p - 1 {
			i, _ := p.Nth(0)
			d, o := e.seg.shards[i].device, owed{append: Reply{Seq: e.stripe.Header.Seq, Copy: e.stripe.Copy, Shard: i}}
			f(debt{o, d.server, &d.server.appends, e.sentAt, d.turnOf(e.sentAt)})
		}
	}
	for _, d := range c.round {
		f(debt{owed{sync: d.sync.ID}, d.server, &d.server.syncs, d.sentAt, max(d.sentAt, d.syncBehind)})
	}
}

// leaveIfLate leaves a server that owes an answer for longer than it may.
func (c *Core) leaveIfLate(now time.Duration, v *server) {
	late := false
	c.eachDebt(func(d debt) {
		if d.server == v && !late && c.overdue(now, d) {
			late, c.patience.left, c.patience.sentAt = true, d.owed, d.sentAt
		}
	})
	if late {
		c.leaveServer(now, v)
	}
}

// overdue: a few times the server's recent p99 past its turn, or MaxBehind past its
// sending, provided that others have answered since (else we or the network are slow, and
// a move wouldn't help); MaxLate past its turn in any case.
func (c *Core) overdue(now time.Duration, d debt) bool {
	age := now - d.turn
	slow := age > c.patience.least(now) && age > d.usual.limit() || now-d.sentAt > MaxBehind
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
		c.leaveIfLate(now, s)
	} else {
		s.moveAt = now + min(max(retryAfter, retryFirst), moveAgain)
	}
	c.step(now)
}

// Pinged answers a Ping. A server that is silent is left if it is late, without the budget.
func (c *Core) Pinged(now time.Duration, id layout.ServerID, silent bool) {
	s := c.peers.servers[id]
	if c.err != nil || s == nil || !s.pinged {
		return
	}
	s.pinged, s.pingAt = false, now+moveAgain
	if silent {
		c.leaveIfLate(now, s)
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
	server, since, ok := e.owes()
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
