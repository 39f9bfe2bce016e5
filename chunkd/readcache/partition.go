package readcache

import (
	"sync"
	"sync/atomic"

	"strake/internal/layout"
)

type block [layout.BlockSize]byte

// maxHits is how many rounds of the CLOCK hand a block can survive without a hit.
const maxHits = 3

// link is a slot's index plus one; 0 ends a chain.
type link uint32

// entry says which block a slot holds.
type entry struct {
	version Version
	block   uint32
	next    link          // in the bucket's chain
	hits    atomic.Uint32 // up to maxHits; the hand takes one away each time it passes
}

// partition is a hash table of blocks. Slots are filled in order, so blocks that were read together
// lie together, and memory is touched only as the cache fills.
type partition struct {
	history history
	used    atomic.Int32 // slots ever filled; written under mu

	mu      sync.RWMutex // guards all below
	data    []block
	entries []entry
	buckets []link
	hand    int // the next slot to fill or evict
}

// bucket returns a block's hash bucket. Adjacent blocks get adjacent buckets.
func (p *partition) bucket(regionHash uint64, block uint32) *link {
	return &p.buckets[(uint32(regionHash)+block%regionBlocks)%uint32(len(p.buckets))]
}

// find returns the link that points at a block's slot, or the 0 at the end of its chain.
func (p *partition) find(v Version, regionHash uint64, block uint32) *link {
	at := p.bucket(regionHash, block)
	for *at != 0 {
		e := &p.entries[*at-1]
		if e.version == v && e.block == block {
			break
		}
		at = &e.next
	}
	return at
}

func (p *partition) get(r run, dst []byte) bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	for i := range r.count {
		slot := *p.find(r.version, r.hash, r.first+uint32(i))
		if slot == 0 {
			return false
		}
		if hits := &p.entries[slot-1].hits; hits.Load() < maxHits {
			hits.Add(1)
		}
		copy(dst[i*layout.BlockSize:], p.data[slot-1][:])
	}
	return true
}

// wants records a miss, and reports whether the run should be admitted.
func (p *partition) wants(r run) bool {
	horizon := uint64(len(p.data))
	if int(p.used.Load()) < len(p.data) {
		horizon = 1<<64 - 1 // admission evicts nothing
	}
	return p.history.missed(r, horizon)
}

// put stores the blocks of a run whose bits are set in which.
func (p *partition) put(r run, data []byte, which uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range r.count {
		block := r.first + uint32(i)
		if which>>i&1 == 0 || *p.find(r.version, r.hash, block) != 0 {
			continue
		}
		slot, bucket := p.freeSlot(), p.bucket(r.hash, block)
		e := &p.entries[slot]
		e.version, e.block, e.next, *bucket = r.version, block, *bucket, link(slot+1)
		copy(p.data[slot][:], data[i*layout.BlockSize:])
	}
}

// freeSlot returns an unused slot, or evicts the first block that has no hits left.
func (p *partition) freeSlot() int {
	for {
		slot := p.hand
		p.hand = (slot + 1) % len(p.data)
		if slot >= int(p.used.Load()) {
			p.used.Add(1)
			return slot
		}
		e := &p.entries[slot]
		if hits := e.hits.Load(); hits > 0 {
			e.hits.Store(hits - 1)
			continue
		}
		*p.find(e.version, regionHash(e.version, e.block), e.block) = e.next
		return slot
	}
}
