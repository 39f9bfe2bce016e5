package crccache

import (
	"sync"
	"unsafe"

	"strake/chunkd/readcache"
	"strake/internal/bufpool"
	"strake/internal/layout"
	"strake/proto/blocksum"
	"strake/proto/frame"
)

// SpanBlocks is the number of block checksums in a cache entry. It covers 64 KiB of data, so that a
// miss among 4 KiB stripes reads at most 16 headers.
const (
	SpanBlocks = 16
	SpanBytes  = SpanBlocks * layout.BlockSize
)

// span holds the checksums of SpanBlocks blocks. It never goes stale, because a shard whose
// checksums change gets another version.
type span struct {
	version readcache.Version // 0 means that the span is free
	index   uint32            // number of the first block, divided by SpanBlocks
	used    bool              // CLOCK reference bit
	sums    [SpanBlocks]blocksum.Sum
}

const (
	spanWays  = 4  // spans per set
	spanLocks = 64 // sets share locks
)

// Cache is a set-associative cache of spans in one block of memory without
// pointers, so that its bound is exact and the garbage collector has no work.
type Cache struct {
	sets  [][spanWays]span
	hands []uint8 // each set's CLOCK hand, where the search for a victim resumes
	locks [spanLocks]sync.Mutex
}

// New returns a cache that takes at most the given memory.
func New(bytes int64) *Cache {
	n := int(max(1, bytes/int64(unsafe.Sizeof([spanWays]span{})+1)))
	c := &Cache{}
	c.sets, c.hands = bufpool.MakeSparseOffHeap[[spanWays]span](c, n), bufpool.MakeSparseOffHeap[uint8](c, n)
	return c
}

// lock locks the set of a span. A shard's spans have neighbouring sets, so memory is touched in
// proportion to what is cached.
func (c *Cache) lock(version readcache.Version, index uint32) (set int, held *sync.Mutex) {
	set = int((uint64(version)*0x9e3779b97f4a7c15>>24 + uint64(index)) % uint64(len(c.sets)))
	held = &c.locks[set%spanLocks]
	held.Lock()
	return set, held
}

func (c *Cache) find(set int, version readcache.Version, index uint32) *span {
	for w := range c.sets[set] {
		if p := &c.sets[set][w]; p.version == version && p.index == index {
			return p
		}
	}
	return nil
}

// Append appends the checksums of a range to dst, if all of them are cached.
func (c *Cache) Append(dst []blocksum.Sum, version readcache.Version, g frame.ReadRange) (_ []blocksum.Sum, ok bool) {
	had, block := len(dst), uint32(g.Offset/layout.BlockSize)
	for end := block + g.Length/layout.BlockSize; block < end; {
		n := min(end-block, SpanBlocks-block%SpanBlocks)
		set, held := c.lock(version, block/SpanBlocks)
		p := c.find(set, version, block/SpanBlocks)
		if p != nil {
			p.used = true
			dst = append(dst, p.sums[block%SpanBlocks:][:n]...)
		}
		held.Unlock()
		if p == nil {
			return dst[:had], false
		}
		block += n
	}
	return dst, true
}

// Widen returns the smallest range of whole spans that contains g.
func Widen(g frame.ReadRange) frame.ReadRange {
	skip := uint32(g.Offset % SpanBytes)
	return frame.ReadRange{Offset: g.Offset - layout.ShardOffset(skip), Length: (skip + g.Length + SpanBytes - 1) / SpanBytes * SpanBytes}
}

// Put stores the checksums of whole spans from an offset on.
func (c *Cache) Put(version readcache.Version, from layout.ShardOffset, sums []blocksum.Sum) {
	for index := uint32(from / SpanBytes); len(sums) > 0; index, sums = index+1, sums[SpanBlocks:] {
		c.put(span{version: version, index: index, sums: [SpanBlocks]blocksum.Sum(sums)})
	}
}

// put inserts a span unless it is cached already. It evicts one that was not used recently.
func (c *Cache) put(s span) {
	set, held := c.lock(s.version, s.index)
	defer held.Unlock()
	if c.find(set, s.version, s.index) != nil {
		return
	}
	hand := c.hands[set]
	for c.sets[set][hand%spanWays].used {
		c.sets[set][hand%spanWays].used = false
		hand++
	}
	c.sets[set][hand%spanWays], c.hands[set] = s, (hand+1)%spanWays
}

// PutUnit stores the spans that lie wholly in the unit that begins at from.
func (c *Cache) PutUnit(version readcache.Version, from layout.ShardOffset, sums []blocksum.Sum) {
	aligned := (from + SpanBytes - 1) / SpanBytes * SpanBytes
	sums = sums[min(len(sums), int((aligned-from)/layout.BlockSize)):]
	c.Put(version, aligned, sums[:len(sums)/SpanBlocks*SpanBlocks])
}
