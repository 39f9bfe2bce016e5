package des

import (
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"time"
)

// Loop is virtual time: a queue of events, and the log of what happened.
type Loop struct {
	Now    time.Duration
	queue  events
	count  uint64
	tie    *rand.PCG  // breaks ties of time
	Rand   *rand.Rand // the source of every random decision in the run
	Log    Log
	Counts map[string]int // how often each rare event has happened
	Err    error          // the first property violation, which stops the loop
}

// NewLoop returns an empty Loop whose random numbers follow from seed.
func NewLoop(seed uint64) *Loop {
	l := &Loop{tie: rand.NewPCG(seed, 1), Rand: rand.New(rand.NewPCG(seed, 2)), Counts: map[string]int{}}
	l.Log.Hash = fnvOffset
	return l
}

// event is something that happens at a time.
type event struct {
	at  time.Duration
	tie uint64
	run func()
}

// events is a heap of events, the next one first.
type events []event

func (q events) before(i, j int) bool {
	return q[i].at < q[j].at || q[i].at == q[j].at && q[i].tie < q[j].tie
}

func (q *events) push(e event) {
	*q = append(*q, e)
	h := *q
	for i := len(h) - 1; i > 0; {
		up := (i - 1) / 2
		if !h.before(i, up) {
			return
		}
		h[i], h[up] = h[up], h[i]
		i = up
	}
}

func (q *events) pop() event {
	h := *q
	e, n := h[0], len(h)-1
	h[0], h[n] = h[n], event{}
	h = h[:n]
	*q = h
	for i := 0; ; {
		least := i
		for c := 2*i + 1; c <= 2*i+2 && c < n; c++ {
			if h.before(c, least) {
				least = c
			}
		}
		if least == i {
			return e
		}
		h[i], h[least] = h[least], h[i]
		i = least
	}
}

// After schedules f.
func (l *Loop) After(d time.Duration, f func()) {
	l.count++
	l.queue.push(event{l.Now + max(d, 0), l.tie.Uint64()&^0xffff | l.count&0xffff, f})
}

// maxEvents limits a run, to catch livelocks.
const maxEvents = 4_000_000

// Run handles events until stop returns true, a check fails, or the time is reached.
func (l *Loop) Run(until time.Duration, stop func() bool) {
	for l.Err == nil && len(l.queue) > 0 && l.queue[0].at <= until && !stop() {
		e := l.queue.pop()
		l.Now = e.at
		e.run()
		if l.count > maxEvents {
			l.Fail("it does not end: %d events in %v", l.count, l.Now)
		}
	}
}

// Fail stops the run because a property is violated. The first failure is kept.
func (l *Loop) Fail(format string, args ...any) {
	if l.Err == nil {
		l.Err = fmt.Errorf(format, args...)
		l.Note("broken")
	}
}

// Note adds an event to the log.
func (l *Loop) Note(what string, numbers ...uint64) {
	n := line{at: l.Now, what: what}
	copy(n.numbers[:], numbers)
	n.count = uint8(len(numbers))
	l.Log.add(n)
}

// Between draws a duration.
func (l *Loop) Between(lo, hi time.Duration) time.Duration {
	return lo + time.Duration(l.Rand.Int64N(int64(hi-lo)+1))
}

// Chance returns true with a probability of p in 1000.
func (l *Loop) Chance(p int) bool { return l.Rand.IntN(1000) < p }

const (
	fnvOffset = 14695981039346656037
	fnvPrime  = 1099511628211
	tailLines = 160 // lines of the log that are kept for a failure
)

// line is one event of the log.
type line struct {
	at      time.Duration
	what    string
	numbers [4]uint64
	count   uint8
}

func (n *line) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%12.6f %s", n.at.Seconds(), n.what)
	for _, v := range n.numbers[:n.count] {
		fmt.Fprintf(&b, " %d", v)
	}
	return b.String()
}

// Log hashes all lines and keeps the last ones.
type Log struct {
	Hash  uint64
	lines [tailLines]line
	Count int
	Trace io.Writer
}

func (r *Log) add(n line) {
	r.lines[r.Count%tailLines] = n
	r.Count++
	h := r.Hash
	for i := range len(n.what) {
		h = (h ^ uint64(n.what[i])) * fnvPrime
	}
	for _, v := range [...]uint64{uint64(n.at), n.numbers[0], n.numbers[1], n.numbers[2], n.numbers[3]} {
		h = (h ^ v) * fnvPrime
		h ^= h >> 29
	}
	r.Hash = h
	if r.Trace != nil {
		fmt.Fprintln(r.Trace, n.String())
	}
}

// Tail returns the last lines.
func (r *Log) Tail() []string {
	var out []string
	for i := max(0, r.Count-tailLines); i < r.Count; i++ {
		out = append(out, r.lines[i%tailLines].String())
	}
	return out
}

// Rare counts an event that a batch of seeds should reach.
func (l *Loop) Rare(what string) { l.Counts[what]++ }
