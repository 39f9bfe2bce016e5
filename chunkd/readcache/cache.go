package readcache

import (
	"math/bits"
	"sync/atomic"
	"unsafe"

	"strake/internal/bufpool"
	"strake/internal/layout"
)

const (
	// regionBlocks is the number of neighbouring blocks that share a partition and an entry of
	// its history: one for each bit of a uint64.
	regionBlocks = 64
	// A cache has a partition for each partitionBlocks blocks, up to maxPartitions.
	partitionBlocks = 4096
	maxPartitions   = 32
	// blockCost is the memory that one block takes, with its share of the tables.
	blockCost = layout.BlockSize + int64(unsafe.Sizeof(entry{})+unsafe.Sizeof(link(0))+unsafe.Sizeof(historySet{})/blocksPerHistorySet)
	// versionBits is the width of the range that Versions allocates.
	versionBits = 40
)

// Version identifies the content of one shard for as long as that content cannot change.
type Version uint64

// Cache is a bounded cache of blocks, shared by all devices of a server. A nil Cache holds nothing.
// Safe for concurrent use.
type Cache struct {
	partitions []partition
	ranges     atomic.Uint64 // the number of ranges that Versions has allocated
}

// New returns a cache that takes at most the given memory, or nil if that is too little for a region.
func New(bytes int64) *Cache {
	blocks := int(bytes / blockCost)
	if blocks < regionBlocks {
		return nil
	}
	c := &Cache{partitions: make([]partition, min(max(blocks/partitionBlocks, 1), maxPartitions))}
	n := blocks / len(c.partitions)
	sets := n / blocksPerHistorySet
	owner := &c.partitions[0] // a partition's lock keeps the array alive
	data := bufpool.MakeOffHeap[block](owner, n*len(c.partitions))
	entries := bufpool.MakeOffHeap[entry](owner, len(data))
	buckets := bufpool.MakeOffHeap[link](owner, len(data))
	history := bufpool.MakeOffHeap[historySet](owner, sets*len(c.partitions))
	for i := range c.partitions {
		p := &c.partitions[i]
		p.data, p.entries, p.buckets = data[i*n:][:n], entries[i*n:][:n], buckets[i*n:][:n]
		p.history.sets = history[i*sets:][:sets]
	}
	return c
}

// Versions returns the first of 2^40 versions that no other caller gets. A store takes one such
// range each time it opens.
func (c *Cache) Versions() Version {
	if c == nil {
		return 0
	}
	return Version(c.ranges.Add(1) << versionBits)
}

// run is a range of adjacent blocks within one region.
type run struct {
	version Version
	first   uint32 // block number in the shard
	count   int
	hash    uint64 // of the region
}

// runAt returns the first run of n bytes at off, and its partition.
func (c *Cache) runAt(v Version, off layout.ShardOffset, n int) (run, *partition) {
	first := uint32(off / layout.BlockSize)
	r := run{v, first, min(n/layout.BlockSize, int(regionBlocks-first%regionBlocks)), regionHash(v, first)}
	return r, &c.partitions[r.hash>>48%uint64(len(c.partitions))]
}

func regionHash(v Version, block uint32) uint64 {
	hi, lo := bits.Mul64(uint64(v)*0x9e3779b97f4a7c15+uint64(block/regionBlocks)*0xc2b2ae3d27d4eb4f, 0x165667b19e3779f9)
	return hi ^ lo
}

// Get fills dst, whole blocks, with the bytes at off. It returns false unless all of them are
// cached; dst may then have been written to.
func (c *Cache) Get(v Version, off layout.ShardOffset, dst []byte) bool {
	for c != nil && len(dst) > 0 {
		r, p := c.runAt(v, off, len(dst))
		if !p.get(r, dst) {
			return false
		}
		n := r.count * layout.BlockSize
		off, dst = off+layout.ShardOffset(n), dst[n:]
	}
	return c != nil
}

// Offer offers the cache whole blocks that were read after a miss. Before the cache admits a block, it calls valid
// with the block's index in data.
func (c *Cache) Offer(v Version, off layout.ShardOffset, data []byte, valid func(block int) bool) {
	for done := 0; c != nil && done*layout.BlockSize < len(data); {
		rest := data[done*layout.BlockSize:]
		r, p := c.runAt(v, off+layout.ShardOffset(done*layout.BlockSize), len(rest))
		if p.wants(r) {
			var good uint64
			for i := range r.count {
				if valid(done + i) {
					good |= 1 << i
				}
			}
			p.put(r, rest, good)
		}
		done += r.count
	}
}

// Size returns the bytes of data that are cached, and the cache's capacity.
func (c *Cache) Size() (used, capacity int64) {
	if c == nil {
		return 0, 0
	}
	for i := range c.partitions {
		used += int64(c.partitions[i].used.Load()) * layout.BlockSize
		capacity += int64(len(c.partitions[i].data)) * layout.BlockSize
	}
	return used, capacity
}
