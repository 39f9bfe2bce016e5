package mclock

import (
	"time"

	"strake/internal/qos"
)

// Buckets is the number of buckets in a Histogram. There are two for each doubling, starting at 1 µs.
const Buckets = 56

// Histogram counts durations. Bucket i ends at BucketEnd(i); the last has no end.
type Histogram struct {
	Counts [Buckets]uint64
	Sum    time.Duration
}

// add counts a duration.
func (h *Histogram) add(d time.Duration) {
	h.Counts[BucketOf(d)]++
	h.Sum += d
}

// BucketOf returns the bucket of a duration.
func BucketOf(d time.Duration) int {
	if d < 2*time.Microsecond {
		return int(max(d, 0) / time.Microsecond)
	}
	return min(qos.LatencyBucket(d), Buckets-1)
}

// BucketEnd returns the exclusive upper bound of a bucket.
func BucketEnd(i int) time.Duration { return qos.LatencyEdge(i + 1).Truncate(time.Microsecond) }

// Count returns the number of recorded durations.
func (h *Histogram) Count() (n uint64) {
	for _, c := range h.Counts {
		n += c
	}
	return n
}

// Quantile returns the upper bound of the bucket that holds the q-quantile, or 0 if the histogram is empty.
func (h *Histogram) Quantile(q float64) time.Duration {
	left := uint64(q * float64(h.Count()))
	for i, n := range h.Counts {
		if n > left {
			return BucketEnd(i)
		}
		left -= n
	}
	return 0
}

// FlowStats holds a flow's statistics since its creation.
type FlowStats struct {
	Key
	Params                qos.Params
	Reads, Writes         uint64
	ReadBytes, WroteBytes uint64
	Hits                  qos.Rate      // totals served by the read cache; no other field includes them
	Reserved              uint64        // dispatched by reservation
	Late                  uint64        // refused because of their deadline
	Refused               uint64        // refused because a queue was full
	Gated                 uint64        // writes that had to wait for admission; see gate.go
	GateTime              time.Duration // total wait at the gate, which Queue does not include
	Throttled             time.Duration
	LimitWaits            uint64        // grows while the flow is throttled by its limit, as opposed to a ceiling
	DeviceTime            time.Duration // the cost of what was served
	Waiting, Running      int
	AtGate                int
	HeldBytes             int64
	QueuedBytes           int64
	Queue, Service        Histogram
}

// Stats is the state of a core.
type Stats struct {
	Width, Running, Waiting int
	Quantum                 [2]int // of reads and writes
	Target                  time.Duration
	Cost                    Cost
	Capacity                qos.Rate      // per second, according to the estimated costs
	Lessons                 uint64        // the number of samples of saturated time behind Cost
	Taught                  time.Duration // when the last sample ended, in the core's time
	LessonAge               time.Duration // the time since Taught; set by the caller
	Refused                 uint64        // requests refused because there were too many flows
	Flows                   []FlowStats   // the tenants' flows, each including its jobs
	Jobs                    []JobStats
}

// coreStat and flowStat are the counters behind Stats.
type coreStat struct {
	refused, samples uint64
	sampledAt        time.Duration
}

type flowStat struct {
	reads, writes, readBytes, wroteBytes uint64
	reserved, late, refused, gated       uint64
	limitWaits                           uint64
	throttled, deviceTime, gateTime      time.Duration
	queue, service                       Histogram
	hits                                 qos.Rate
	hitAt                                time.Duration
}

// done counts a finished request. A probe or a list of headers uses its class only to be served quickly, so
// it counts towards neither the class's operations nor its device time.
func (s *flowStat) done(r *Request, took time.Duration) {
	if !r.transfers() {
		return
	}
	s.deviceTime += r.cost
	if r.Write {
		s.writes += uint64(r.ops())
		s.wroteBytes += uint64(r.Bytes)
	} else {
		s.reads += uint64(r.ops())
		s.readBytes += uint64(r.Bytes)
	}
	s.service.add(took)
}

// throttled records the start or the end of a flow's wait for its limit.
func (f *flow) throttled(now time.Duration, yes bool) {
	if f.throttledFrom >= 0 {
		f.stat.throttled += now - f.throttledFrom
		f.throttledFrom, f.throttledUntil = -1, now+throttledFor
	}
	if yes {
		f.throttledFrom = now
	}
}

// Stats returns a copy of all statistics, with the flows in order of creation.
func (c *Core) Stats() Stats {
	s := Stats{Width: c.width.now, Running: c.running, Waiting: c.waiting, Quantum: c.quanta, Target: c.target, Cost: c.costs.linear(),
		Capacity: c.costs.capacity(), Lessons: c.stat.samples, Taught: c.stat.sampledAt,
		Refused: c.stat.refused, Flows: make([]FlowStats, 0, len(c.order))}
	parents := map[*flow]int{}
	for _, f := range c.order {
		if f.parent != nil {
			continue
		}
		if f.children > 0 {
			parents[f] = len(s.Flows)
		}
		t := &f.stat
		s.Flows = append(s.Flows, FlowStats{Key: f.key, Params: f.params, Reads: t.reads, Writes: t.writes, ReadBytes: t.readBytes,
			WroteBytes: t.wroteBytes, Reserved: t.reserved, Late: t.late, Refused: t.refused, Gated: t.gated, GateTime: t.gateTime, Throttled: t.throttled,
			DeviceTime: t.deviceTime, Waiting: f.backlog, Running: f.running, AtGate: f.gate.n, HeldBytes: f.held, QueuedBytes: f.queuedBytes,
			LimitWaits: t.limitWaits, Hits: t.hits, Queue: t.queue, Service: t.service})
	}
	c.addJobs(&s, parents)
	return s
}

// Load returns the number of running and queued requests.
func (c *Core) Load() int { return c.running + c.waiting }

// Free reports whether a request that arrives now would be dispatched immediately.
func (c *Core) Free(now time.Duration, k Key) bool {
	if c.waiting > 0 || c.running >= c.width.allows() {
		return false
	}
	f := c.flows[k.tenantKey()]
	return f == nil || f.eligibleAt() <= now
}
