// Package protect is a chunk server's part in enforcing latency objectives. It counts the requests of protected
// classes, reports them to the metadata leader, and applies the ceilings in the reply to the schedulers.
package protect

import (
	"sync"
	"time"

	"strake/internal/layout"
	"strake/internal/qos"
	"strake/proto/pb"
)

const (
	// idleReports is the number of reports without a request after which a class counts as idle.
	idleReports = int(2 * time.Second / qos.ReportInterval)
	// maxFlows bounds the pairs of a tenant and a class that are counted.
	maxFlows = 4096
)

type flow struct {
	class  layout.Class
	tenant layout.TenantID
}

type count struct {
	requests, late, clientLate int64
	idle                       int // reports since its last request
}

// Counter counts the requests that enforced objectives cover. The zero value is ready, and a nil Counter
// counts nothing. It is safe for concurrent use.
type Counter struct {
	mu     sync.Mutex
	counts map[flow]count // guarded by mu
}

// Add counts requests, those of them that were late at the server, and earlier ones that a client found late.
func (c *Counter) Add(class layout.Class, tenant layout.TenantID, requests, late, clientLate int64) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counts == nil {
		c.counts = map[flow]count{}
	}
	if n, known := c.counts[flow{class, tenant}]; known || len(c.counts) < maxFlows {
		c.counts[flow{class, tenant}] = count{requests: n.requests + requests, late: n.late + late, clientLate: n.clientLate + clientLate}
	}
}

// take returns the counts of the flows that are in use, and resets them.
func (c *Counter) take() (list []*pb.LatencyCount) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for f, n := range c.counts {
		if n.idle >= idleReports {
			delete(c.counts, f)
			continue
		}
		c.counts[f] = count{idle: n.idle + 1}
		list = append(list, &pb.LatencyCount{Class: uint32(f.class), Tenant: uint32(f.tenant), Requests: n.requests, Late: n.late, ClientLate: n.clientLate})
	}
	return list
}
