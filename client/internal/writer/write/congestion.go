package write

import (
	"time"

	"strake/internal/layout"
)

const (
	// CongestedLate is how long a server may be silent while the link is congested. It is also how long that
	// state outlasts the last slow reply.
	CongestedLate = 10 * time.Second
	// congestedServers is how many slow servers point to the link.
	congestedServers = 3
)

// congestion keeps a writer on a slow link from failing over without end. There every append times out, and
// each failover queues all unflushed stripes again, behind the copies that it has abandoned.
//
// The link counts as congested when an abandoned append is answered after all, and several servers have just
// taken longer than [RaisedMinLate]. A server is then late only when it stops replying.
type congestion struct{ until time.Duration }

// overdue reports whether the link is congested and, if so, whether a request has timed out.
func (g *congestion) overdue(now time.Duration, d outstanding) (congested, late bool) {
	return now < g.until, now-max(d.start, d.server.repliedAt) > CongestedLate
}

// answered records a reply to an append, which took some time.
func (g *congestion) answered(now time.Duration, s *server, took time.Duration) {
	s.repliedAt = now
	if took > RaisedMinLate {
		s.slowUntil = now + CongestedLate
		if now < g.until {
			g.until = now + CongestedLate
		}
	}
}

// staleReply is answered for an append that was abandoned.
func (g *congestion) staleReply(now time.Duration, s *server, took time.Duration, all []*server) {
	g.answered(now, s, took)
	slow := 0
	for _, other := range all {
		if other.slowUntil > now {
			slow++
		}
	}
	if slow >= min(congestedServers, max(len(all), 2)) {
		g.until = now + CongestedLate
	}
}

// Draining reports whether the link is congested, and a server is working through what is queued for it.
func (c *Core) Draining(now time.Duration, id layout.ServerID) bool {
	s := c.peers.servers[id]
	return s != nil && now < c.congestion.until && now-s.repliedAt <= CongestedLate
}
