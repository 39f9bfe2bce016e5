package peers

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"strake/internal/layout"
)

// A congested network queues and drops packets, and an overloaded client reads its replies late. Healthy servers
// then seem silent in turn, and decoding around each would multiply the load that causes it. So the rule is:
//
//	A large read waits out a silence like those from which three other servers have just returned.
//
// A dead server never returns, so dead servers do not excuse each other, however many there are.

const (
	// pauseWitnesses is how many other servers must have paused.
	pauseWitnesses = 3
	// A silence counts as a pause from minPause on. It is remembered for pausedFor.
	minPause  = MinUnresponsive / 2
	pausedFor = 5 * time.Second
	// A read waits pauseTimes as long as the witnesses have paused, up to maxPause.
	pauseTimes = 8
	maxPause   = 4 * time.Second
)

// Pauses remembers the silences after which servers have answered. The zero value is ready, and safe for concurrent use.
type Pauses struct {
	mu     sync.Mutex
	recent []pause // guarded by mu; the longest first, and at most one for a server
}

type pause struct {
	server layout.ServerID
	length time.Duration
	ended  time.Time
}

// note records a silence that has just ended, and that neither a queue nor a link's speed explains.
func (p *Pauses) note(server layout.ServerID, length time.Duration, now time.Time) {
	if length < minPause {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	// A pause replaces its server's last one, unless that was longer and is still fresh.
	p.recent = slices.DeleteFunc(p.recent, func(old pause) bool {
		age := now.Sub(old.ended)
		return age >= pausedFor || old.server == server && (old.length <= length || age >= pausedFor/2)
	})
	if !slices.ContainsFunc(p.recent, func(old pause) bool { return old.server == server }) {
		p.recent = append(p.recent, pause{server, length, now})
		slices.SortStableFunc(p.recent, func(a, b pause) int { return cmp.Compare(b.length, a.length) })
	}
}

// Usual returns how long a server may leave a read of some bytes unanswered because others do so too.
func (p *Pauses) Usual(server layout.ServerID, bytes int, now time.Time) time.Duration {
	if bytes < largeRead {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	witnesses := 0
	for _, other := range p.recent {
		if other.server != server && now.Sub(other.ended) < pausedFor {
			witnesses++
		}
		if witnesses == pauseWitnesses {
			return min(pauseTimes*other.length, maxPause)
		}
	}
	return 0
}
