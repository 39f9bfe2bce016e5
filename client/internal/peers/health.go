package peers

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/latency"
	"strake/internal/layout"
)

const (
	// Tick is the resolution with which a request is found to be late.
	Tick = 2 * time.Millisecond
	// A request is late after lateTimes its server's recent p99, or slowTimesP99 times the
	// other servers', within minLate and maxLate. DefaultLate applies without samples.
	lateTimes    = 3
	slowTimesP99 = 6
	minLate      = 5 * time.Millisecond
	maxLate      = 250 * time.Millisecond
	DefaultLate  = 100 * time.Millisecond
	// A server is unresponsive when it has sent nothing for lateTimes its p99, within
	// MinUnresponsive and maxUnresponsive. defaultUnresponsive applies without samples.
	MinUnresponsive     = 100 * time.Millisecond
	maxUnresponsive     = time.Second
	defaultUnresponsive = 250 * time.Millisecond
	// reportUnresponsive is how long a server is unresponsive before the metadata service
	// hears of it. Missing heartbeats reveal a dead or stopped server sooner.
	reportUnresponsive = 6 * time.Second
	// Requests are compared within size classes, which start at 0, largeRead and hugeRead.
	largeRead = 64 << 10
	hugeRead  = 512 << 10
	sizes     = 3
	// busyQueue is the mean queueing delay above which the servers are too busy for hedging.
	busyQueue = 2 * time.Millisecond
	// A reply is slow if it takes at least minSlow, and more than both the other servers' p99
	// and slowTimesMedian times their median. A server is slow after slowStreak such replies
	// in a row over at least slowFor, while nearly all others answer normally. It is healthy
	// again after healthyStreak fast probes. The metadata service gets a report from
	// slowTimesP99 times the others' p99 on.
	minSlow         = 10 * time.Millisecond
	slowTimesMedian = 3
	slowStreak      = 4
	slowFor         = 100 * time.Millisecond
	healthyStreak   = 3
)

// Health tracks how fast each chunk server answers reads. A reader may hedge a late
// request, within a budget and while the other servers are not busy. A server that is
// unresponsive or consistently slow becomes suspect: reads avoid it, without charge to the
// budget, until a probe finds it healthy.
//
// Methods with a result called fresh set it when the call made the server suspect. The
// caller then starts a probe. Health is safe for concurrent use.
type Health struct {
	Queues   Queues
	Links    Links
	Pauses   Pauses
	suspects atomic.Int32 // lets a read skip the lock when no server is suspect

	mu      sync.Mutex
	servers map[layout.ServerID]*serverHealth // guarded by mu, as is all below
	budget  hedgeBudget
	slow    [sizes]baseline // by size class
}

// baseline is the typical latency of the healthy servers in one size class.
type baseline struct {
	age    int // requests until it is recomputed
	next   int // the age that it gets then
	p99    time.Duration
	median time.Duration // the median of the servers' medians
	fast   time.Duration // what the fastest server seldom beats
}

// A baseline is recomputed after firstBaselineAge requests, and then at doubling intervals
// of at most baselineAge.
const (
	baselineAge      = 256
	firstBaselineAge = 16
)

// serverHealth is guarded by Health.mu.
type serverHealth struct {
	sizes           [sizes]latency.Histogram
	queue           time.Duration
	answered        time.Time     // when the latest reply came
	waited          time.Duration // the total wait of the requests since then that hedges overtook
	unansweredSince time.Time     // when the first request since then that timed out was sent
	suspect         bool
	unresponsive    time.Time     // when it stopped answering, if that made it suspect
	slow            bool          // it is suspect because it is slow, rather than unresponsive
	streak          int           // slow replies in a row; once it is slow, fast probes in a row
	since           time.Time     // when the first slow reply of the streak came
	slowest         time.Duration // the latest slow answer
	slowSize        int           // its size class
}

// answersSlowly records that an unresponsive server has sent a slow reply. All servers do
// so after a network stall, so nothing is reported unless the next probe is slow too.
func (s *serverHealth) answersSlowly(size int) {
	s.slow, s.streak, s.slowest, s.slowSize = true, 0, 0, size
}

// NewHealth returns a Health without samples.
func NewHealth() *Health {
	return &Health{servers: map[layout.ServerID]*serverHealth{}, budget: hedgeBudget{requests: newExtra * hedgeEvery}}
}

// of returns a server's record, and creates it if necessary. mu is held.
func (p *Health) of(id layout.ServerID) *serverHealth {
	s := p.servers[id]
	if s == nil {
		s = &serverHealth{}
		p.servers[id] = s
	}
	return s
}

// JudgedSize returns the size by which a request's lateness is judged. A small request that is a part of a large
// read shares the links with the large ones, and its reader gains nothing if it finishes before them.
func JudgedSize(request, largestOfRead int) int {
	if request < largeRead && largestOfRead >= largeRead {
		return largestOfRead
	}
	return request
}

func sizeClass(bytes int) int {
	switch {
	case bytes >= hugeRead:
		return 2
	case bytes >= largeRead:
		return 1
	}
	return 0
}

// baseline returns the medians over the healthy servers for a size class. mu is held.
func (p *Health) baseline(size int) *baseline {
	s := &p.slow[size]
	s.age--
	if s.age > 0 {
		return s
	}
	var p99, median, fast [16]time.Duration
	n := 0
	for _, server := range p.servers {
		if q := &server.sizes[size]; q.P99() > 0 && !server.suspect && n < len(p99) {
			p99[n], median[n], fast[n] = q.P99(), q.Median, q.P10
			n++
		}
	}
	if n < 2 {
		*s = baseline{age: firstBaselineAge}
		return s
	}
	slices.Sort(p99[:n])
	slices.Sort(median[:n])
	age := max(s.next, firstBaselineAge)
	*s = baseline{age: age, next: min(2*age, baselineAge), p99: p99[(n-1)/2], median: median[(n-1)/2], fast: slices.Min(fast[:n])}
	return s
}

// Sent counts a request and returns after how long it is late. An extra request, which
// replaces another, earns no budget.
func (p *Health) Sent(id layout.ServerID, bytes int, extra bool) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !extra {
		p.budget.earn(bytes)
	}
	return p.lateAfter(id, bytes)
}

// LateAfter returns after how long a request is late.
func (p *Health) LateAfter(id layout.ServerID, bytes int) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lateAfter(id, bytes)
}

// lateAfter is LateAfter while mu is held.
func (p *Health) lateAfter(id layout.ServerID, bytes int) time.Duration {
	size := sizeClass(bytes)
	late := lateTimes * p.of(id).sizes[size].P99()
	if others := slowTimesP99 * p.baseline(size).p99; others > 0 && (late == 0 || others < late) {
		late = others
	}
	if late == 0 {
		return DefaultLate
	}
	return min(max(late, minLate), maxLate)
}

// CheckDeadline refuses a read whose deadline is closer than the fastest server's 10th
// percentile for the read's largest request.
func (p *Health) CheckDeadline(ctx context.Context, largest int, now time.Time) error {
	end, ok := ctx.Deadline()
	if !ok {
		return nil
	}
	p.mu.Lock()
	least := p.baseline(sizeClass(largest)).fast
	p.mu.Unlock()
	if left := end.Sub(now); left < least {
		return errs.New(errs.Deadline, "read from the shards", "the deadline is in %v, but a request of %s takes at least %v", max(left, 0), layout.SizeText(uint64(largest)), least)
	}
	return nil
}

// Latency is how long a request took, and the parts of that which are not its server's fault. They may overlap.
type Latency struct {
	Took  time.Duration
	Queue time.Duration // in the server's queue
	Link  time.Duration // on a link that is as fast as the others
	// Silent is how long nothing seemed to arrive. A pause in the middle of a reply later counts towards Link too.
	Silent time.Duration
}

// Answered records a reply.
func (p *Health) Answered(id layout.ServerID, bytes int, l Latency, now time.Time) (fresh bool) {
	own := l.Took - max(l.Queue, l.Link)
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.of(id)
	size := sizeClass(bytes)
	s.sizes[size].Add(l.Took)
	s.queue += (l.Queue - s.queue) / 16
	s.answered, s.waited = now, 0
	if !s.slow {
		p.Pauses.note(id, max(own, l.Silent-l.Queue), now)
	}
	if s.suspect && !s.slow {
		p.Pauses.note(id, now.Sub(s.unresponsive), now)
		if own >= max(minSlow, p.Pauses.Usual(id, bytes, now)) && p.isSlow(size, own) {
			s.answersSlowly(size)
			return false
		}
		p.clear(s)
	}
	if l.Took < minSlow {
		s.streak = 0
		return false
	}
	return p.judge(s, size, own, now)
}

// Overtaken records that a late request was canceled because its hedge finished first.
func (p *Health) Overtaken(id layout.ServerID, bytes int, took time.Duration, now time.Time) (fresh bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.of(id)
	s.waited += took
	return p.judge(s, sizeClass(bytes), took, now)
}

// judge counts slow replies in a row. took excludes the queueing delay. mu is held.
func (p *Health) judge(s *serverHealth, size int, took time.Duration, now time.Time) (fresh bool) {
	if s.suspect {
		return false
	}
	if !p.isSlow(size, took) {
		s.streak = 0
		return false
	}
	if s.streak == 0 {
		s.since = now
	}
	s.slowest, s.slowSize = took, size
	s.streak++
	if s.streak < slowStreak || now.Sub(s.since) < max(slowFor, took) || !p.alone(s) {
		return false // a single stall delays all requests in flight
	}
	s.suspect, s.slow, s.streak = true, true, 0
	p.suspects.Add(1)
	return true
}

// alone reports whether nearly all other servers answer normally. A slow network or client
// affects them all. mu is held.
func (p *Health) alone(but *serverHealth) bool {
	slow, all := 0, 0
	for _, s := range p.servers {
		if s != but && !s.suspect {
			all++
			if s.streak > 0 {
				slow++
			}
		}
	}
	return 4*slow <= all
}

// isSlow compares a latency with the other servers'. Their p99 counts too, because
// latencies spread widely under load. mu is held.
func (p *Health) isSlow(size int, took time.Duration) bool {
	others := p.baseline(size)
	return others.median > 0 && took > max(slowTimesMedian*others.median, others.p99)
}

// clear ends the suspicion of a server. mu is held.
func (p *Health) clear(s *serverHealth) {
	if s.suspect {
		s.suspect, s.slow, s.streak = false, false, 0
		p.suspects.Add(-1)
	}
}

// Alive records a reply whose latency says nothing, such as a refusal.
func (p *Health) Alive(id layout.ServerID, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.of(id)
	s.answered, s.waited = now, 0
}

// Clear ends the suspicion of a server that fails requests at once, which delays no read.
func (p *Health) Clear(id layout.ServerID, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.of(id)
	s.answered, s.waited = now, 0
	p.clear(s)
}

// probed records the reply to a probe, and reports whether the server is healthy.
func (p *Health) probed(id layout.ServerID, bytes int, took time.Duration, now time.Time) (healthy bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.of(id)
	s.answered, s.waited = now, 0
	size := sizeClass(bytes)
	if p.baseline(size).median == 0 { // the other servers have no samples of this size
		size = s.slowSize
	}
	slow := took >= minSlow && p.isSlow(size, took)
	if s.suspect && !s.slow {
		p.Pauses.note(id, now.Sub(s.unresponsive), now)
		if slow && took >= p.Pauses.Usual(id, bytes, now) {
			s.answersSlowly(size)
			return false
		}
	}
	if s.slow {
		s.streak++
		if slow {
			s.streak, s.slowest, s.slowSize = 0, took, size
		}
		if s.streak < healthyStreak {
			return false
		}
		s.sizes = [sizes]latency.Histogram{} // forget the slow period
	}
	p.clear(s)
	return true
}

// Suspect reports whether reads should avoid a server.
func (p *Health) Suspect(id layout.ServerID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.servers[id]
	return s != nil && s.suspect
}

// slowReport returns a suspect server's latest latency, or how long it has been
// unresponsive, and the other servers' p99. slow says whether that is bad enough to
// report.
func (p *Health) slowReport(id layout.ServerID, now time.Time) (took, others time.Duration, slow bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.servers[id]
	switch {
	case s == nil || !s.suspect:
		return 0, 0, false
	case !s.slow:
		took = now.Sub(s.unresponsive)
		return took, p.baseline(0).p99, took >= reportUnresponsive
	}
	others = p.baseline(s.slowSize).p99
	return s.slowest, others, s.slowest > slowTimesP99*others
}

// Avoid returns the shards of a segment that are on suspect servers, or none if parity
// cannot replace that many.
func (p *Health) Avoid(s *session.Segment) (down layout.Mask) {
	if p.suspects.Load() == 0 {
		return 0
	}
	for i, at := range s.Shards {
		if p.Suspect(at.Server) {
			down = down.With(layout.ShardIndex(i))
		}
	}
	if down.Count() > int(s.Geometry.M) {
		return 0
	}
	return down
}

// InOrder lists a set of shards, with those on suspect servers last.
func (p *Health) InOrder(s *session.Segment, set layout.Mask) (list []layout.ShardIndex) {
	down := p.Avoid(s)
	for _, m := range []layout.Mask{set &^ down, set & down} {
		for ; m != 0; m &= m - 1 {
			i, _ := m.Nth(0)
			list = append(list, i)
		}
	}
	return slices.Clip(list)
}
