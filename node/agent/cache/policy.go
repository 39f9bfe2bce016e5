package cache

import "time"

const (
	// abandonedAfter is how long a snapshot must go unread before any miss may evict it.
	abandonedAfter = time.Hour
	// maxGhosts bounds one generation of remembered misses.
	maxGhosts = 1 << 20
)

// policy decides whether a miss may evict the least recently used slot of a full cache.
//
// Training reads each sample once per epoch, in a new order. No replacement policy does better than keeping
// what is already cached, and LRU does far worse: with half the dataset cached, it hits 15 % of reads
// instead of 50 %. So a miss evicts only with evidence that the victim is colder:
//
//   - The missed block was read before, and the victim's snapshot has not been read since.
//   - The missed block was read twice before, and the victim has not been read since. Three
//     reads span a whole epoch, so a dataset never evicts itself.
//   - The victim's snapshot has not been read for abandonedAfter.
//
// A single scan therefore evicts only abandoned data of its own tenant. See also exceedsFairShare.
type policy struct {
	clock   uint64 // counts reads
	readers [4096]reader

	// ghosts remembers the keys whose misses were not admitted. When it is full it becomes oldGhosts.
	ghosts, oldGhosts map[Key]ghost
	ghostLimit        int
}

// reader says when a snapshot was last read. If several snapshots hash to the same entry, the only effect
// is that their slots stay cached longer. Entry 0 stands for the slots found at Open.
type reader struct {
	lastRead uint64
	at       time.Time
}

// ghost is the history of a key that is not cached. A round ends when a block is read again;
// reads of different blocks of one slot are no sign of reuse.
type ghost struct {
	seen            blocks // the blocks that were read in this round
	round, previous uint64 // when this round and the one before it began
}

func (p *policy) init(slots int, now time.Time) {
	p.ghosts, p.ghostLimit, p.readers[0].at = map[Key]ghost{}, min(4*slots, maxGhosts), now
}

// tick records a read of a snapshot, and returns the snapshot's entry in readers.
func (p *policy) tick(snapshot uint64, now time.Time) uint16 {
	p.clock++
	i := uint16(1 + snapshot%uint64(len(p.readers)-1))
	p.readers[i] = reader{p.clock, now}
	return i
}

// admits records a miss, and reports whether it may evict victim.
func (p *policy) admits(s Span, victim *slot, now time.Time) bool {
	g, known := p.ghosts[s.Key]
	if !known {
		g, known = p.oldGhosts[s.Key]
		if !known {
			g.round = p.clock
		}
	}
	owner := p.readers[victim.reader]
	admit := now.Sub(owner.at) > abandonedAfter
	if g.seen&s.covered() != 0 {
		admit = admit || owner.lastRead < g.round || victim.lastRead < g.previous
		g = ghost{round: p.clock, previous: g.round}
	}
	if admit {
		delete(p.ghosts, s.Key)
		delete(p.oldGhosts, s.Key)
		return true
	}
	if len(p.ghosts) >= p.ghostLimit {
		p.ghosts, p.oldGhosts = map[Key]ghost{}, p.ghosts
	}
	g.seen |= s.covered()
	p.ghosts[s.Key] = g
	return false
}
