package peers

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"strake/client/internal/latency"
	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
)

const (
	// Tick is the resolution with which a request is found to be late.
	Tick = 2 * time.Millisecond
	// minLate and maxLate bound how long a shard may take before others are asked
	// for the same bytes beside it.
	minLate = 5 * time.Millisecond
	maxLate = 250 * time.Millisecond
	// newLate is that time for a server of which little is known.
	DefaultLate = 100 * time.Millisecond
	// A server that answers nothing for so long, or for lateTimes its recent p99, is
	// silent; one of which little is known, after newSilent.
	MinUnresponsive = 100 * time.Millisecond
	newSilent       = 250 * time.Millisecond
	maxSilent       = time.Second
	// lateTimes is how many times a server's recent p99 that is, and slowTimes how
	// many times the others'.
	lateTimes = 3
	slowTimes = 6
	// largeRead and hugeRead are from how many bytes on a request is of another kind:
	// its time is compared with that of its own kind.
	largeRead = 64 << 10
	hugeRead  = 512 << 10
	kinds     = 3
	// For each hedgePart requests one more may be sent to be quicker, and maxExtra
	// at once after a quiet time, newExtra at first. A read of one unit of k+m takes
	// k of them.
	hedgePart = 20
	maxExtra  = 32
	newExtra  = 16
	// busyQueue is how long requests wait in the other servers, on average, when
	// they are too busy to be asked twice.
	busyQueue = 2 * time.Millisecond
	// limpStreak slow answers in a row, over at least limpTime, while nearly all others
	// answer as ever, and a server limps; soundStreak quick ones to probes and it does no
	// more. Slow are answers of at least minLimp, and of more than limpTimes the others'
	// median, which a few answers tell and one late one does not move. The metadata
	// service is told from slowTimes the others' p99 on.
	limpStreak  = 4
	limpTime    = 100 * time.Millisecond
	soundStreak = 3
	minLimp     = 10 * time.Millisecond
	limpTimes   = 3
	// minSilence is for how long a server must have answered nothing before others
	// are told: one that is down, or stands still, is known by its heartbeats sooner.
	minSilence = 6 * time.Second
)

// pace knows how fast each chunk server answers reads, and which one is silent or
// limps. A request that takes a few times the recent p99 of its kind, of its
// server or of the others, is late: the read may ask other shards within a budget
// of requests, and not while the other servers are busy, so that hedges do not feed
// an overload. A server that answered nothing for minSilent and longer is suspect, and
// no budget is asked. It also is when its answers take much longer than the others'
// time after time. Later reads go around
// a suspect server, and a probe finds out when it is sound again: extra requests are
// that server's share then. Safe for concurrent use.
type Health struct {
	suspects atomic.Int32 // so that a read need not lock when there is none

	mu      sync.Mutex
	servers map[layout.ServerID]*serverHealth // guarded by mu, as is all below
	budget  int                               // extra requests times hedgePart; below 0 after many at once
	slow    [kinds]slowness                   // by kind
}

// slowness is what counts as slow, worked out now and then. Guarded by pace.mu.
type slowness struct {
	age  int // requests until it is worked out again
	next int // the age that it gets then
	p99  time.Duration
	half time.Duration // the median of the servers' medians
	fast time.Duration // what the fastest server seldom beats
}

// slowAge is after how many requests slowness is worked out again, newSlowAge while
// nothing is known; it doubles from the one to the other.
const (
	slowAge    = 256
	newSlowAge = 16
)

// serverPace is guarded by pace.mu.
type serverHealth struct {
	kinds    [kinds]latency.Histogram
	queue    time.Duration
	answered time.Time     // when the latest answer came
	waited   time.Duration // how long requests since then had waited in vain when others were quicker
	owes     time.Time     // when the first request since then was sent whose read ran out of time
	suspect  bool
	silent   time.Time     // while it is suspect for its silence: since when it owes an answer
	limps    bool          // suspect for its slowness, not for its silence
	streak   int           // slow answers in a row; of one that limps, quick ones to probes
	since    time.Time     // while streak counts slow ones: of the first
	slowest  time.Duration // the latest slow answer
	slowKind int           // and of which kind it was
}

// answersSlowly notes that a silence ended with a slow answer. So do those of all servers
// after a stall of the network: nobody is told before the next probe was slow too.
func (s *serverHealth) answersSlowly(kind int) {
	s.limps, s.streak, s.slowest, s.slowKind = true, 0, 0, kind
}

func NewHealth() *Health {
	return &Health{servers: map[layout.ServerID]*serverHealth{}, budget: newExtra * hedgePart}
}

// of finds or makes a server's record. mu is held.
func (p *Health) of(id layout.ServerID) *serverHealth {
	s := p.servers[id]
	if s == nil {
		s = &serverHealth{}
		p.servers[id] = s
	}
	return s
}

func kindOf(bytes int) int {
	switch {
	case bytes >= hugeRead:
		return 2
	case bytes >= largeRead:
		return 1
	}
	return 0
}

// slowness gives what is slow for a kind: medians over the servers. mu is held.
func (p *Health) slowness(kind int) *slowness {
	s := &p.slow[kind]
	if s.age--; s.age > 0 {
		return s
	}
	var p99, half, fast [16]time.Duration
	n := 0
	for _, server := range p.servers {
		if q := &server.kinds[kind]; q.P99() > 0 && !server.suspect && n < len(p99) {
			p99[n], half[n], fast[n] = q.P99(), q.Median, q.P10
			n++
		}
	}
	if n < 2 {
		*s = slowness{age: newSlowAge}
		return s
	}
	slices.Sort(p99[:n])
	slices.Sort(half[:n])
	age := max(s.next, newSlowAge)
	*s = slowness{age: age, next: min(2*age, slowAge), p99: p99[(n-1)/2], half: half[(n-1)/2], fast: slices.Min(fast[:n])}
	return s
}

// sent counts a request and tells how long its answer may take. One that asks for
// what another shard should have given is extra: it allows no more of its kind.
func (p *Health) Sent(id layout.ServerID, bytes int, extra bool) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !extra {
		p.budget = min(p.budget+1, maxExtra*hedgePart)
	}
	kind := kindOf(bytes)
	late := lateTimes * p.of(id).kinds[kind].P99()
	if others := slowTimes * p.slowness(kind).p99; others > 0 && (late == 0 || others < late) {
		late = others
	}
	if late == 0 {
		return DefaultLate
	}
	return min(max(late, minLate), maxLate)
}

// inTime refuses a read whose deadline leaves less than what the quickest server
// seldom beats with a request like the largest of its own, in bytes.
func (p *Health) CheckDeadline(ctx context.Context, largest int, now time.Time) error {
	end, ok := ctx.Deadline()
	if !ok {
		return nil
	}
	p.mu.Lock()
	least := p.slowness(kindOf(largest)).fast
	p.mu.Unlock()
	if left := end.Sub(now); left < least {
		return errs.New(errs.Deadline, "read from the shards", "the deadline is in %v, but a request of %s takes at least %v", max(left, 0), layout.SizeText(uint64(largest)), least)
	}
	return nil
}

// got notes an answer; queue is how long it waited in the server. fresh tells that
// the server became suspect by it: it is to be probed.
func (p *Health) Answered(id layout.ServerID, bytes int, took, queue time.Duration, now time.Time) (fresh bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.of(id)
	kind := kindOf(bytes)
	s.kinds[kind].Add(took)
	s.queue += (queue - s.queue) / 16
	s.answered, s.waited = now, 0
	if s.suspect && !s.limps {
		if own := took - queue; own >= minLimp && p.isSlow(kind, own) {
			s.answersSlowly(kind)
			return false
		}
		p.clear(s)
	}
	if took < minLimp {
		s.streak = 0
		return false
	}
	return p.judge(s, kind, took-queue, now)
}

// outrun notes that others were faster than a late request, which is canceled after
// so long.
func (p *Health) Overtaken(id layout.ServerID, bytes int, took time.Duration, now time.Time) (fresh bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.of(id)
	s.waited += took
	return p.judge(s, kindOf(bytes), took, now)
}

// judge counts slow answers in a row, less the time that a request waited for others
// in the server's queue. mu is held.
func (p *Health) judge(s *serverHealth, kind int, took time.Duration, now time.Time) (fresh bool) {
	if s.suspect {
		return false
	}
	if !p.isSlow(kind, took) {
		s.streak = 0
		return false
	}
	if s.streak == 0 {
		s.since = now
	}
	s.slowest, s.slowKind = took, kind
	if s.streak++; s.streak < limpStreak || now.Sub(s.since) < max(limpTime, took) || !p.alone(s) {
		return false // one stall makes all late that were under way
	}
	s.suspect, s.limps, s.streak = true, true, 0
	p.suspects.Add(1)
	return true
}

// alone tells whether nearly all other servers answer as ever: what slows down the
// network or this client slows down all. mu is held.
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

// isSlow compares with what the others' answers take: under load these spread widely,
// and what they take now and then is not slow. mu is held.
func (p *Health) isSlow(kind int, took time.Duration) bool {
	others := p.slowness(kind)
	return others.half > 0 && took > max(limpTimes*others.half, others.p99)
}

// clear makes a server one like others. mu is held.
func (p *Health) clear(s *serverHealth) {
	if s.suspect {
		s.suspect, s.limps, s.streak = false, false, 0
		p.suspects.Add(-1)
	}
}

// heard notes that a server answered, though not with what it was asked for.
func (p *Health) Alive(id layout.ServerID, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.of(id)
	s.answered, s.waited = now, 0
}

// trust takes a server for one that answers: it refuses connections, which costs
// no read any time.
func (p *Health) Clear(id layout.ServerID, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.of(id)
	s.answered, s.waited = now, 0
	p.clear(s)
}

// probed takes in the answer to a probe of so many bytes and tells whether the server
// is sound.
func (p *Health) probed(id layout.ServerID, bytes int, took time.Duration, now time.Time) (sound bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.of(id)
	s.answered, s.waited = now, 0
	kind := kindOf(bytes)
	if p.slowness(kind).half == 0 { // nobody else reads so little
		kind = s.slowKind
	}
	slow := took >= minLimp && p.isSlow(kind, took)
	if slow && s.suspect && !s.limps {
		s.answersSlowly(kind)
		return false
	}
	if s.limps {
		if s.streak++; slow {
			s.streak, s.slowest, s.slowKind = 0, took, kind
		}
		if s.streak < soundStreak {
			return false
		}
		s.kinds = [kinds]latency.Histogram{} // of its bad time
	}
	p.clear(s)
	return true
}

func (p *Health) Suspect(id layout.ServerID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.servers[id]
	return s != nil && s.suspect
}

// limping tells whether a server is suspect for its slowness, or has been for its
// silence for long; how long the latest of its slow answers took, or the silence; and
// how long others' reads take at most, mostly.
func (p *Health) limping(id layout.ServerID, now time.Time) (took, others time.Duration, limps bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.servers[id]
	switch {
	case s == nil || !s.suspect:
		return 0, 0, false
	case !s.limps:
		took = now.Sub(s.silent)
		return took, p.slowness(0).p99, took >= minSilence
	}
	others = p.slowness(s.slowKind).p99
	return s.slowest, others, s.slowest > slowTimes*others
}

// down gives the shards of a segment that a read had better go around, none when
// there are more than the parity makes up for.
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

// inOrder gives the shards of a set, those on suspect servers last.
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
