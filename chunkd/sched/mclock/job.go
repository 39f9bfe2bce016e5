package mclock

import (
	"slices"
	"time"

	"strake/internal/qos"
)

// A job has a flow inside the flow of its tenant and class, its parent. It has its own queue, reservation
// and gate, which limits its buffered writes (see gate.go). It shares the parent's weight and limit, so a
// tenant gains nothing by having many jobs. The parent's dispatch slots are shared evenly among its jobs
// and its own queue.

const (
	// jobGates is the capacity of a tenant's gate divided by the capacity of a job's gate.
	jobGates = 4
	// jobDepths is how many full queues a tenant's jobs may have together.
	jobDepths = 4
	// jobIdle is the minimum time for which an idle job's flow keeps its statistics.
	jobIdle = time.Minute
	// jobDebt bounds how far reservations of jobs push their parent's limit tag ahead. The reservations may
	// exceed a limit that was set later, and must not block the tenant after they end.
	jobDebt = time.Second
)

// JobStats is a job's part of the FlowStats of its tenant and class.
type JobStats struct {
	Key
	Served  qos.Rate // totals
	Hits    qos.Rate // see FlowStats
	Waiting qos.Rate // queued, or admitted and not yet stored
}

// tenantKey returns the key without its job.
func (k Key) tenantKey() Key { return Key{Tenant: k.Tenant, Class: k.Class} }

// root returns the flow that has f's weight and limit.
func (f *flow) root() *flow {
	if f.parent != nil {
		return f.parent
	}
	return f
}

// newJob creates the flow of a job, or returns nil if there are too many flows.
func (c *Core) newJob(now time.Duration, k Key) *flow {
	c.drop(func(f *flow) bool {
		return f.parent != nil && now-max(f.idleSince, f.stat.hitAt) > jobIdle && f.evictable(now, c.reserveLag)
	})
	parent := c.flowOf(now, k.tenantKey())
	if parent == nil {
		return nil
	}
	parent.children++ // first, so that newFlow cannot evict the parent
	f := c.newFlow(now, k)
	if f == nil {
		parent.children--
		return nil
	}
	f.parent = parent
	return f
}

// drop removes the flows for which gone is true.
func (c *Core) drop(gone func(*flow) bool) {
	c.order = slices.DeleteFunc(c.order, func(f *flow) bool {
		if !gone(f) {
			return false
		}
		if f.parent != nil {
			f.parent.children--
		}
		delete(c.flows, f.key)
		return true
	})
}

// served returns the flow whose queue is served when f gets a dispatch slot.
func (f *flow) served() *flow {
	if job, start := f.jobs.top(); job != nil && (f.queue.n == 0 || start < f.siblingTag) {
		return job
	}
	return f
}

// chargeSibling charges one of f's dispatch slots to the flow that used it: f itself, or one of its jobs.
// Tags are compared only among siblings, and would take centuries of device time to overflow.
func (f *flow) chargeSibling(served *flow, cost int64) {
	f.servedTag = served.siblingTag
	served.siblingTag += cost
}

// chargeJob charges a request that is dispatched by its job's reservation. That counts against
// the tenant's limit, but not against its weight, because the tenant's other work would then starve.
func (f *flow) chargeJob(now time.Duration, r *Request) {
	f.reserve.advance(f.params.Reservation, int64(r.Bytes), r.ops())
	if parent := f.parent; parent.limit.at() < now+jobDebt {
		parent.chargeLimit(now, r)
	}
}

// placeJob puts a job's flow into the heaps that it belongs to.
func (c *Core) placeJob(f *flow) {
	if f.queue.n == 0 {
		f.parent.jobs.drop(f)
	} else {
		f.parent.jobs.set(f, f.siblingTag)
	}
	c.placeReserved(f)
}

// addJobs lists the jobs in s, and adds their waiting work to their parents' totals.
func (c *Core) addJobs(s *Stats, index map[*flow]int) {
	for _, f := range c.order {
		if f.parent == nil {
			continue
		}
		t, all := &f.stat, &s.Flows[index[f.parent]]
		all.AtGate, all.HeldBytes, all.QueuedBytes = all.AtGate+f.gate.n, all.HeldBytes+f.held, all.QueuedBytes+f.queuedBytes
		s.Jobs = append(s.Jobs, JobStats{Key: f.key, Served: qos.Rate{Bytes: int64(t.readBytes + t.wroteBytes), Ops: int64(t.reads + t.writes)},
			Hits: t.hits, Waiting: qos.Rate{Bytes: f.queuedBytes + f.held, Ops: int64(f.queue.n + f.gate.n)}})
	}
}
