package protect

import (
	"cmp"
	"maps"
	"sync"
	"time"

	"strake/internal/layout"
	"strake/proto/pb"
)

const (
	// idleAfter is the time without a request after which a class counts as idle.
	idleAfter = 2 * time.Second
	// maxFlows bounds the pairs of a tenant and a class that are counted.
	maxFlows = 4096
)

type flow struct {
	class     layout.Class
	tenant    layout.TenantID
	objective time.Duration
}

type count struct {
	requests, late, clientLate int64
	idleSince                  time.Time // the first take after its last request; zero until then
}

// Counter counts the requests that enforced objectives cover. The zero value is ready, and a nil Counter
// counts nothing. It is safe for concurrent use.
type Counter struct {
	mu     sync.Mutex
	counts map[flow]count // guarded by mu
}

// Add counts requests, those of them that missed an objective at the server, and earlier ones that a client found late.
func (c *Counter) Add(class layout.Class, tenant layout.TenantID, objective time.Duration, requests, late, clientLate int64) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counts == nil {
		c.counts = map[flow]count{}
	}
	f := flow{class, tenant, objective}
	if n, known := c.counts[f]; known || len(c.counts) < maxFlows {
		c.counts[f] = count{requests: n.requests + requests, late: n.late + late, clientLate: n.clientLate + clientLate}
	}
}

// peek returns the counts since the last take.
func (c *Counter) peek() []*pb.LatencyCount {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.list()
}

// take returns the counts of the flows that are in use, and resets them.
func (c *Counter) take(now time.Time) []*pb.LatencyCount {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.counts, func(_ flow, n count) bool { return !n.idleSince.IsZero() && now.Sub(n.idleSince) >= idleAfter })
	list := c.list()
	for f, n := range c.counts {
		c.counts[f] = count{idleSince: cmp.Or(n.idleSince, now)}
	}
	return list
}

func (c *Counter) list() (list []*pb.LatencyCount) {
	for f, n := range c.counts {
		list = append(list, &pb.LatencyCount{Class: uint32(f.class), Tenant: uint32(f.tenant), ObjectiveNs: int64(f.objective),
			Requests: n.requests, Late: n.late, ClientLate: n.clientLate})
	}
	return list
}
