package protect

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"strake/internal/layout"
	"strake/internal/qos"
)

const (
	// idleAfter is the time without a request after which a class counts as idle.
	idleAfter = 2 * time.Second
	// fullLinkTTL is how long the network link is assumed to be saturated after clients have reported
	// late requests that were on time at the server. When it expires, TCP windows return to their normal
	// size (see Window.size), and the link's queue builds up again briefly.
	fullLinkTTL = time.Minute
	// maxFlows bounds the pairs of a tenant and a class that are counted.
	maxFlows = 4096
	// A request that takes more than 1/tightPart of its objective is tight: it leaves no headroom for
	// doubling the write rate.
	tightPart = 4
)

type flow struct {
	class     layout.Class
	tenant    layout.TenantID
	objective time.Duration
}

// Outcome counts requests by how they fared against an objective.
type Outcome struct {
	Requests int64
	// Late counts the requests that missed the objective at the server. Tight counts those that had little
	// headroom, including the late ones.
	Late, Tight int64
	// ClientLate counts earlier requests that were late only as measured by a client.
	ClientLate int64
}

// Judge returns the outcome of one request.
func Judge(took, objective time.Duration, refused bool) Outcome {
	switch {
	case refused || took > objective:
		return Outcome{Requests: 1, Late: 1, Tight: 1}
	case took > objective/tightPart:
		return Outcome{Requests: 1, Tight: 1}
	}
	return Outcome{Requests: 1}
}

func (o Outcome) plus(other Outcome) Outcome {
	return Outcome{o.Requests + other.Requests, o.Late + other.Late, o.Tight + other.Tight, o.ClientLate + other.ClientLate}
}

type count struct {
	flow
	Outcome
	idleSince time.Time // time of the first call to take after the flow's last request; zero until then
}

// Counter counts the requests that enforced objectives cover. The zero value is ready, and a nil Counter
// counts nothing. It is safe for concurrent use.
type Counter struct {
	mu     sync.Mutex
	counts map[flow]count // guarded by mu
	// clientsLateAt is when clients last reported clearly too many late requests. It is guarded by mu.
	clientsLateAt time.Time
}

// Add counts requests of a tenant. An empty outcome does not mark their class as in use.
func (c *Counter) Add(class layout.Class, tenant layout.TenantID, objective time.Duration, o Outcome) {
	if c == nil || o == (Outcome{}) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counts == nil {
		c.counts = map[flow]count{}
	}
	f := flow{class, tenant, objective}
	n, known := c.counts[f]
	if !known && len(c.counts) >= maxFlows {
		return
	}
	sum := n.plus(o)
	c.counts[f] = count{flow: f, Outcome: sum}
	if o.ClientLate > 0 && float64(sum.ClientLate) > 1+qos.AllowedLate*float64(sum.Requests) {
		c.clientsLateAt = time.Now()
	}
}

// LinkMayBeFull reports whether clients have recently missed an objective that the server has met.
func (c *Counter) LinkMayBeFull(now time.Time) bool {
	if c == nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return now.Sub(c.clientsLateAt) < fullLinkTTL
}

// peek returns the counts since the last take.
func (c *Counter) peek() []count {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Values(c.counts))
}

// take returns the counts of the flows that are in use, and resets them.
func (c *Counter) take(now time.Time) []count {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.counts, func(_ flow, n count) bool { return !n.idleSince.IsZero() && now.Sub(n.idleSince) >= idleAfter })
	list := slices.Collect(maps.Values(c.counts))
	for f, n := range c.counts {
		c.counts[f] = count{flow: f, idleSince: cmp.Or(n.idleSince, now)}
	}
	return list
}
