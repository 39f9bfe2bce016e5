package client

import (
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"strake/client/internal/latency"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
)

// maxMetered bounds the pairs of volume and class that a meter counts apart.
const maxMetered = 1024

// Meter counts operations by volume and class (see Config.Meter). Package metrics
// exports the counts to Prometheus. Counts outlive their handles and never decrease.
// After a handle's first operation in a class, counting takes no lock and does not
// allocate. The zero value is ready to use and safe for concurrent use.
type Meter struct {
	mu      sync.Mutex
	tallies map[metered]*tally // guarded by mu
}

// metered is whose work a tally counts.
type metered struct{ volume, class string }

// Usage holds the counts for a volume and its snapshots in one class.
type Usage struct {
	Volume string // empty for the total of all pairs beyond the first 1024
	Class  string

	Reads, Writes, Flushes, Clears Operations // calls made by the application

	// The rest counts the library's own work too: reading ahead, the map, cleaning.
	Hedged    uint64        // reads that sent hedged requests because a shard was slow
	Degraded  uint64        // reads that reconstructed data from parity
	Replies   uint64        // of chunk servers, to reads and appends
	Queued    time.Duration // their total time in device queues
	Throttled time.Duration // the part of Queued spent throttled by the class's limit
	Paced     time.Duration // total time that writes were blocked by Config.MemoryCap
}

// Operations counts calls of one kind. All fields except Failed cover successful calls
// only.
type Operations struct {
	Done, Failed, Bytes uint64
	Took                time.Duration // together
	Times               []uint64      // histogram from call to outcome, see BucketEnd
}

// BucketEnd returns the upper bound of bucket i of Operations.Times. Bounds double every
// two buckets.
func BucketEnd(i int) time.Duration { return latency.Edge(i + 1) }

// Usage returns the counts so far, in no particular order.
func (m *Meter) Usage() (list []Usage) {
	m.mu.Lock()
	all := maps.Clone(m.tallies)
	m.mu.Unlock()
	for who, t := range all {
		list = append(list, Usage{Volume: who.volume, Class: who.class,
			Reads: t.of(TraceRead).load(), Writes: t.of(TraceWrite).load(), Flushes: t.of(TraceFlush).load(), Clears: t.of(TraceClear).load(),
			Hedged: t.hedged.Load(), Degraded: t.degraded.Load(), Replies: t.replies.Load(),
			Queued: time.Duration(t.queued.Load()), Throttled: time.Duration(t.throttled.Load()), Paced: time.Duration(t.paced.Load())})
	}
	return list
}

// tally finds or makes one.
func (m *Meter) tally(who metered) *tally {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.tallies == nil {
		m.tallies = map[metered]*tally{}
	}
	if m.tallies[who] == nil && len(m.tallies) >= maxMetered {
		who.volume = ""
	}
	if m.tallies[who] == nil {
		m.tallies[who] = &tally{}
	}
	return m.tallies[who]
}

// tally gives where the handle's work in a class is counted; nil without a meter.
func (v *Volume) tally(class layout.Class) *tally {
	meter := v.cell.cfg.Meter
	if meter == nil {
		return nil
	}
	if t, ok := v.tallies.Load(class); ok {
		return t.(*tally)
	}
	volume, _, _ := strings.Cut(v.name, "@")
	t := meter.tally(metered{volume, v.cell.session.ClassName(class)})
	v.tallies.Store(class, t)
	return t
}

// begin is when an operation begins; the clock is not asked when nobody wants to know.
func (v *Volume) begin() time.Time {
	if v.cell.cfg.Meter != nil {
		return time.Now()
	}
	return v.cell.cfg.Trace.now()
}

// note tells meter and trace of an operation that began then and has ended.
func (v *Volume) note(class layout.Class, op TraceOp, off int64, n int, began time.Time, err error) {
	v.tally(class).ended(op, n, began, err)
	v.cell.cfg.Trace.noteIn(v, class, op, off, n, began, err)
}

// tally is a Usage while it is counted. A nil one counts nothing.
type tally struct {
	ops                       [TraceClear]opTally
	hedged, degraded, replies atomic.Uint64
	queued, throttled, paced  atomic.Int64 // ns
}

func (t *tally) of(op TraceOp) *opTally { return &t.ops[op-TraceRead] }

func (t *tally) ended(op TraceOp, n int, began time.Time, err error) {
	if t != nil {
		t.of(op).add(n, time.Since(began), err)
	}
}

func (t *tally) heard(r *frame.Reply) {
	if t == nil {
		return
	}
	t.replies.Add(1)
	t.queued.Add(int64(r.Queue))
	if r.Throttled {
		t.throttled.Add(int64(r.Queue))
	}
}

func (t *tally) hedge() {
	if t != nil {
		t.hedged.Add(1)
	}
}

func (t *tally) degrade() {
	if t != nil {
		t.degraded.Add(1)
	}
}

func (t *tally) pacedSince(began time.Time) {
	if t != nil {
		t.paced.Add(int64(time.Since(began)))
	}
}

// opTally is Operations while they are counted.
type opTally struct {
	failed, bytes atomic.Uint64
	took          atomic.Int64 // ns
	times         [latency.Buckets]atomic.Uint64
}

func (o *opTally) add(n int, took time.Duration, err error) {
	if kindOfEnd(err) != errs.OK {
		o.failed.Add(1)
		return
	}
	o.bytes.Add(uint64(n))
	o.took.Add(int64(took))
	o.times[latency.Bucket(took)].Add(1)
}

func (o *opTally) load() Operations {
	out := Operations{Failed: o.failed.Load(), Bytes: o.bytes.Load(), Took: time.Duration(o.took.Load()), Times: make([]uint64, len(o.times))}
	for i := range o.times {
		out.Times[i] = o.times[i].Load()
		out.Done += out.Times[i]
	}
	return out
}
