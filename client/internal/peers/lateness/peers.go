package lateness

import (
	"math"
	"slices"
	"time"

	"strake/internal/layout"
)

const (
	// In a cell with more servers than slots, several count as one peer. That bounds the cost of a comparison.
	slots = 32
	// A worst latency halves in worstHalfLife, and also loses 1/worstSamples of its value with each reply. For a
	// busy client it is therefore a high percentile, and a single stall is soon forgotten.
	worstHalfLife = 2 * time.Second
	worstSamples  = 32
	// remembered is how many of a server's latest large replies are kept to restart request clocks
	// (R1 in doc.go).
	remembered = 16
)

// kind is what comparable requests have in common.
type kind struct {
	class layout.Class
	op    Op
	size  uint8
}

// group holds the servers' latency statistics for requests of one kind.
type group struct {
	peers [slots]peer
	queue decaying // the worst wait in any server's queue
}

// peer holds one server's latency statistics.
type peer struct {
	worst          decaying  // its time is that of the latest reply
	atDrive        decaying  // the worst time at the drive alone
	newest         time.Time // when the newest request that it has answered was sent
	unresponsiveAt time.Time // when it last had a late request, if it has not answered since
	penalty        decaying  // the penalty of the device that answered last, as of that reply
	device         *device   // that device
}

// inUse reports whether the server has answered recently.
func (p *peer) inUse(at time.Time) bool { return at.Sub(p.worst.at) < worstHalfLife }

func (e *Estimator) groupOf(r Request) *group {
	k := kind{r.Class, r.Op, uint8(SizeClass(r.Bytes))}
	g := e.groups[k]
	if g == nil {
		g = &group{}
		e.groups[k] = g
	}
	return g
}

// queueHalfLife grows with the wait, because a class with a low weight seldom gets a reply that refreshes
// the estimate.
func (g *group) queueHalfLife() time.Duration { return max(worstHalfLife, factor*g.queue.value) }

// baseline returns the highest value of metric among a server's peers. It ignores the worst quarter of the
// peers in use, and always at least the worst one. Two faulty servers therefore never make each other look
// normal. The busy servers of one segment do set the baseline for each other, however idle the rest of the
// cell is.
func (g *group) baseline(own int, at time.Time, metric func(*peer) time.Duration) (_ time.Duration, known bool) {
	metrics, inUse := make([]time.Duration, 0, slots), 0
	for i := range g.peers {
		if p := &g.peers[i]; i != own && !p.worst.at.IsZero() {
			metrics = append(metrics, metric(p))
			if p.inUse(at) {
				inUse++
			}
		}
	}
	return highestButWorst(metrics, inUse)
}

// baselineInUse is like baseline, but leaves out the peers that are not in use.
func (g *group) baselineInUse(own int, at time.Time, metric func(*peer) time.Duration) (_ time.Duration, known bool) {
	metrics := make([]time.Duration, 0, slots)
	for i := range g.peers {
		if p := &g.peers[i]; i != own && p.inUse(at) {
			metrics = append(metrics, metric(p))
		}
	}
	return highestButWorst(metrics, len(metrics))
}

// highestButWorst returns the highest of the metrics after dropping the worst ones, as baseline describes.
func highestButWorst(metrics []time.Duration, inUse int) (_ time.Duration, known bool) {
	if len(metrics) == 0 {
		return 0, false
	}
	slices.Sort(metrics)
	return metrics[max(len(metrics)-1-max(inUse/4, 1), 0)], true
}

// hasWitness reports whether a fast peer has answered a request that is at least as new as a late one,
// whose clock has run since start (R3).
func (g *group) hasWitness(own int, sentAt, start, now time.Time) bool {
	unresponsive, waited := 0, now.Sub(start)
	var newest time.Time
	for i := range g.peers {
		switch p := &g.peers[i]; {
		case i == own:
		case p.unresponsiveAt.After(start):
			unresponsive++
		case factor*p.worst.valueAt(start, worstHalfLife) <= waited:
			newest = later(newest, p.newest)
		}
	}
	if unresponsive > 1 {
		return newest.After(start.Add(waited / 2))
	}
	return !newest.Before(sentAt)
}

// server records a chunk server's latest large replies.
type server struct {
	slot   int // its index in each group's peers
	latest [remembered]completion
	next   int // index of the oldest entry in latest
}

type completion struct {
	Request // Each class has its own connection.
	at      time.Time
}

func (e *Estimator) serverOf(r Request) *server {
	s := e.servers[r.Server]
	if s == nil {
		s = &server{slot: len(e.servers) % slots}
		e.servers[r.Server] = s
	}
	return s
}

func (s *server) completed(r Request, now time.Time) {
	s.latest[s.next] = completion{r, now}
	s.next = (s.next + 1) % remembered
}

// lastAppend returns the latest large append of a class, or the zero value.
func (s *server) lastAppend(class layout.Class) (last completion) {
	for i := range s.latest {
		if c := &s.latest[i]; c.Op == Append && class == c.Class && c.at.After(last.at) {
			last = *c
		}
	}
	return last
}

// progressAhead returns when the clock of a request that was sent at sentAt starts (R1).
func (s *server) progressAhead(class layout.Class, sentAt time.Time) time.Time {
	start := sentAt
	for _, c := range s.latest {
		if c.Class == class && !c.SentAt.After(sentAt) {
			start = later(start, c.at)
		}
	}
	return start
}

// decaying is a duration that decays exponentially from a given time.
type decaying struct {
	value time.Duration
	at    time.Time
}

func (f decaying) valueAt(now time.Time, halfLife time.Duration) time.Duration {
	if f.value == 0 || !now.After(f.at) {
		return f.value
	}
	return time.Duration(float64(f.value) * math.Exp2(-float64(now.Sub(f.at))/float64(halfLife)))
}

// raise updates a worst-case latency with a sample.
func (f *decaying) raise(sample time.Duration, now time.Time, halfLife time.Duration) {
	old := f.valueAt(now, halfLife)
	*f = decaying{max(sample, old-old/worstSamples), now}
}
