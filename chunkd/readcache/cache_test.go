package readcache

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"sync"
	"testing"

	"strake/internal/layout"
)

// content returns n blocks from a block on, which differ for every version and place.
func content(v Version, first, n int) []byte {
	data := make([]byte, n*layout.BlockSize)
	for i := range n {
		binary.LittleEndian.PutUint64(data[i*layout.BlockSize:], uint64(v))
		binary.LittleEndian.PutUint64(data[(i+1)*layout.BlockSize-8:], uint64(first+i))
	}
	return data
}

// read does what a server does, and reports whether it was a hit.
func read(t *testing.T, c *Cache, v Version, first, n int) bool {
	want, got, off := content(v, first, n), make([]byte, n*layout.BlockSize), layout.ShardOffset(first*layout.BlockSize)
	if !c.Get(v, off, got) {
		c.Offer(v, off, want, func(int) bool { return true })
		return false
	}
	if !bytes.Equal(got, want) {
		t.Errorf("version %d, %d blocks from %d: the cache returned other bytes", v, n, first)
	}
	return true
}

// pass reads so many regions, and returns the number of hits.
func pass(t *testing.T, c *Cache, v Version, regions int) (hits int) {
	for i := range regions {
		if read(t, c, v, i*regionBlocks, regionBlocks) {
			hits++
		}
	}
	return hits
}

func TestABlockIsAdmittedOnItsSecondMiss(t *testing.T) {
	c := New(4 << 20)
	for i, want := range []bool{false, false, true} {
		if got := read(t, c, 1, 60, 10); got != want { // spans two regions
			t.Errorf("read %d: hit %v, want %v", i+1, got, want)
		}
	}
	if !read(t, c, 1, 63, 2) || read(t, c, 1, 69, 2) || read(t, c, 2, 60, 10) {
		t.Error("want a hit for a part of what is cached, and misses beyond it and for another version")
	}
}

func TestOnlyValidBlocksAreAdmitted(t *testing.T) {
	c := New(4 << 20)
	for range 2 {
		c.Offer(1, 62*layout.BlockSize, content(1, 62, 4), func(i int) bool { return i != 2 })
	}
	for block, want := range map[int]bool{62: true, 63: true, 64: false, 65: true} {
		if got := read(t, c, 1, block, 1); got != want {
			t.Errorf("block %d: hit %v, want %v", block, got, want)
		}
	}
}

func TestScansDoNotEvictHotData(t *testing.T) {
	const regions = 15 // all that the cache holds
	c := New(regions * regionBlocks * blockCost)
	pass(t, c, 1, regions)
	pass(t, c, 1, regions)
	for range 3 { // epochs over a data set of twice the cache
		pass(t, c, 2, 2*regions)
	}
	if hits := pass(t, c, 1, regions); hits != regions {
		t.Errorf("%d of %d hot regions are left", hits, regions)
	}
}

func TestNewHotDataReplacesOldButNotWhatIsStillRead(t *testing.T) {
	c := New(16 * regionBlocks * blockCost)
	for v := Version(2); v < 12; v++ {
		for range 3 {
			pass(t, c, 1, 4)
			pass(t, c, v, 4)
		}
		if kept, fresh := pass(t, c, 1, 4), pass(t, c, v, 4); kept != 4 || fresh != 4 {
			t.Fatalf("round %d: %d of 4 lasting regions and %d of 4 new ones are cached", v, kept, fresh)
		}
	}
}

func TestConcurrentReadsGetTheirOwnBytesWithinTheBound(t *testing.T) {
	const memory = 1 << 20
	c := New(memory)
	var readers sync.WaitGroup
	for seed := range uint64(4) {
		readers.Go(func() {
			random, hits := rand.New(rand.NewPCG(seed, 0)), 0
			for range 3000 {
				if read(t, c, Version(1+random.IntN(2)), random.IntN(200), 1+random.IntN(4)) {
					hits++
				}
			}
			if hits == 0 {
				t.Error("no read was a hit")
			}
		})
	}
	readers.Wait()
	if used, capacity := c.Size(); used != capacity || capacity > memory {
		t.Errorf("%d of %d bytes are used; want a full cache within %d", used, capacity, memory)
	}
}

func TestANilCacheHoldsNothing(t *testing.T) {
	c := New(0)
	if used, _ := c.Size(); pass(t, c, c.Versions()+1, 1)+pass(t, c, 1, 1)+pass(t, c, 1, 1) > 0 || used > 0 {
		t.Error("a cache without memory had a hit")
	}
}
