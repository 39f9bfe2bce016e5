package stats

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"strake/internal/errs"
	"strake/internal/qos"
)

// maxMetered bounds the pairs of volume and class that a meter counts separately.
const maxMetered = 1024

// Meter counts operations by volume and class (see client.Config.Meter). Package metrics
// exports the counts to Prometheus. Counts outlive their handles and never decrease.
// After a handle's first operation in a class, counting takes no lock and does not
// allocate. The zero value is ready to use and safe for concurrent use.
type Meter struct {
	mu      sync.Mutex
	tallies map[metered]*Tally // guarded by mu
}

// metered identifies a Tally.
type metered struct{ volume, class string }

// Usage holds the counts for a volume and its snapshots in one class.
type Usage struct {
	Volume string // empty for the total of all pairs beyond the first 1024
	Class  string

	Reads, Writes, Flushes, Clears Operations // calls made by the application

	// The remaining fields also count the library's own work: read-ahead, map I/O and cleaning.
	Hedged    uint64        // reads that sent hedged requests because a shard was slow
	Degraded  uint64        // reads that reconstructed data from parity
	Replies   uint64        // replies from chunk servers to reads and appends
	Queued    time.Duration // their total time in device queues
	Throttled time.Duration // the part of Queued spent throttled by the class's limit
	Paced     time.Duration // total time that writes were blocked by Config.MemoryCap or the volume's rate limit
}

// Operations counts calls of one kind. All fields except Failed cover successful calls
// only.
type Operations struct {
	Done, Failed, Bytes uint64
	Took                time.Duration // total duration
	Times               []uint64      // histogram from call to outcome, see BucketEnd
}

// BucketEnd returns the upper bound of bucket i of Operations.Times. Bounds double every
// two buckets.
func BucketEnd(i int) time.Duration { return qos.LatencyEdge(i + 1) }

// Usage returns the counts so far, in no particular order.
func (m *Meter) Usage() (list []Usage) {
	m.mu.Lock()
	all := maps.Clone(m.tallies)
	m.mu.Unlock()
	for who, t := range all {
		list = append(list, Usage{Volume: who.volume, Class: who.class,
			Reads: t.of(Read).load(), Writes: t.of(Write).load(), Flushes: t.of(Flush).load(), Clears: t.of(Clear).load(),
			Hedged: t.hedged.Load(), Degraded: t.degraded.Load(), Replies: t.replies.Load(),
			Queued: time.Duration(t.queued.Load()), Throttled: time.Duration(t.throttled.Load()), Paced: time.Duration(t.paced.Load())})
	}
	return list
}

// tally returns the Tally of a volume and class, and creates it if necessary.
func (m *Meter) tally(who metered) *Tally {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.tallies == nil {
		m.tallies = map[metered]*Tally{}
	}
	if m.tallies[who] == nil && len(m.tallies) >= maxMetered {
		who.volume = ""
	}
	if m.tallies[who] == nil {
		m.tallies[who] = &Tally{}
	}
	return m.tallies[who]
}

// Tally is a Usage while it is being counted. A nil Tally counts nothing.
type Tally struct {
	ops                       [Clear]opTally
	hedged, degraded, replies atomic.Uint64
	queued, throttled, paced  atomic.Int64 // ns
}

func (t *Tally) of(op Op) *opTally { return &t.ops[op-Read] }

// End counts an operation on n bytes that has ended.
func (t *Tally) End(op Op, n int, began time.Time, err error) {
	if t != nil {
		t.of(op).add(n, time.Since(began), err)
	}
}

// Reply counts a reply from a chunk server, and the time that its request was queued.
func (t *Tally) Reply(queued time.Duration, throttled bool) {
	if t == nil {
		return
	}
	t.replies.Add(1)
	t.queued.Add(int64(queued))
	if throttled {
		t.throttled.Add(int64(queued))
	}
}

// Hedged counts a read that sent hedged requests.
func (t *Tally) Hedged() {
	if t != nil {
		t.hedged.Add(1)
	}
}

// Degraded counts a read that reconstructed data.
func (t *Tally) Degraded() {
	if t != nil {
		t.degraded.Add(1)
	}
}

// PacedSince counts the time that a write was blocked by the memory cap or the rate limit.
func (t *Tally) PacedSince(began time.Time) {
	if t != nil {
		t.paced.Add(int64(time.Since(began)))
	}
}

// opTally is Operations while it is being counted.
type opTally struct {
	failed, bytes atomic.Uint64
	took          atomic.Int64 // ns
	times         [qos.LatencyBuckets]atomic.Uint64
}

func (o *opTally) add(n int, took time.Duration, err error) {
	if kindOfEnd(err) != errs.OK {
		o.failed.Add(1)
		return
	}
	o.bytes.Add(uint64(n))
	o.took.Add(int64(took))
	o.times[qos.LatencyBucket(took)].Add(1)
}

func (o *opTally) load() Operations {
	out := Operations{Failed: o.failed.Load(), Bytes: o.bytes.Load(), Took: time.Duration(o.took.Load()), Times: make([]uint64, len(o.times))}
	for i := range o.times {
		out.Times[i] = o.times[i].Load()
		out.Done += out.Times[i]
	}
	return out
}
