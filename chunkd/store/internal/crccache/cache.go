package crccache

import (
	"sync"
	"unsafe"

	"strake/chunkd/format"
	"strake/internal/layout"
	"strake/proto/frame"
)

// SpanBlocks is how many blocks' checksums stand together in the cache: 64 KiB
// of data, so that a miss among 4 KiB stripes reads at most 16 headers.
const (
	SpanBlocks = 16
	SpanBytes  = SpanBlocks * layout.BlockSize
)

// span holds the checksums of SpanBlocks blocks of a finalized shard. It never
// goes stale: what it describes is immutable, and a shard that comes back has
// another generation.
type span struct {
	segment    layout.SegmentID
	crcs       [SpanBlocks]uint32
	index      uint32 // the first block over SpanBlocks
	generation layout.Generation
	shard      layout.ShardIndex
	used       bool // since the hand came by; a free span has generation 0
}

const (
	spanWays  = 4  // places where a span may stand
	spanLocks = 64 // sets share locks
)

// Cache is a set-associative cache of spans in one block of memory without
// pointers, so that its bound is exact and the garbage collector has no work.
type Cache struct {
	sets  [][spanWays]span
	hands []uint8 // of each set: where the search for a victim goes on
	locks [spanLocks]sync.Mutex
}

func New(bytes int64) *Cache {
	n := max(1, bytes/int64(unsafe.Sizeof([spanWays]span{})))
	return &Cache{sets: make([][spanWays]span, n), hands: make([]uint8, n)}
}

func (c *Cache) set(ref frame.ShardRef, index uint32) int {
	h := uint64(ref.Segment)*0x9e3779b97f4a7c15 + uint64(ref.Shard)*0xc2b2ae3d27d4eb4f + uint64(index)*0x165667b19e3779f9
	h ^= h >> 32
	return int(h % uint64(len(c.sets)))
}

func (p *span) is(ref frame.ShardRef, index uint32) bool {
	return p.segment == ref.Segment && p.index == index && p.shard == ref.Shard && p.generation == ref.Generation
}

// Get copies a span out.
func (c *Cache) Get(ref frame.ShardRef, index uint32, crcs *[SpanBlocks]uint32) bool {
	i := c.set(ref, index)
	lock := &c.locks[i%spanLocks]
	lock.Lock()
	defer lock.Unlock()
	for w := range c.sets[i] {
		if p := &c.sets[i][w]; p.is(ref, index) {
			p.used = true
			*crcs = p.crcs
			return true
		}
	}
	return false
}

// Put stores a span in place of one that was not used lately, unless it is there.
func (c *Cache) Put(ref frame.ShardRef, index uint32, crcs *[SpanBlocks]uint32) {
	i := c.set(ref, index)
	lock := &c.locks[i%spanLocks]
	lock.Lock()
	defer lock.Unlock()
	for w := range c.sets[i] {
		if c.sets[i][w].is(ref, index) {
			return
		}
	}
	hand := c.hands[i]
	for c.sets[i][hand%spanWays].used {
		c.sets[i][hand%spanWays].used = false
		hand++
	}
	c.sets[i][hand%spanWays] = span{segment: ref.Segment, crcs: *crcs, index: index, generation: ref.Generation, shard: ref.Shard}
	c.hands[i] = (hand + 1) % spanWays
}

// PutUnit stores the spans that lie wholly in one unit.
func (c *Cache) PutUnit(ref frame.ShardRef, v *format.View) {
	var crcs [SpanBlocks]uint32
	for index := (v.Offset + SpanBytes - 1) / SpanBytes; index < v.End()/SpanBytes; index++ {
		CopyCRCs(crcs[:], index*SpanBytes, v)
		c.Put(ref, uint32(index), &crcs)
	}
}

// CopyCRCs fills in what a header knows of dst, the checksums of the blocks from an offset on.
func CopyCRCs(dst []uint32, from layout.ShardOffset, v *format.View) {
	end := from + layout.ShardOffset(len(dst))*layout.BlockSize
	for o := max(from, v.Offset); o < min(end, v.End()); o += layout.BlockSize {
		dst[(o-from)/layout.BlockSize] = v.BlockCRC(int((o - v.Offset) / layout.BlockSize))
	}
}

// Forget drops the checksums of a stripe that were cached while its record was
// missing.
func (c *Cache) Forget(ref frame.ShardRef, v *format.View) {
	for at := v.Offset / SpanBytes; at*SpanBytes < v.End(); at++ {
		c.forgetSpan(ref, uint32(at))
	}
}

func (c *Cache) forgetSpan(ref frame.ShardRef, index uint32) {
	i := c.set(ref, index)
	lock := &c.locks[i%spanLocks]
	lock.Lock()
	defer lock.Unlock()
	for w := range c.sets[i] {
		if p := &c.sets[i][w]; p.is(ref, index) {
			*p = span{}
		}
	}
}
