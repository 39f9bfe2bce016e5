package memfs

import (
	"maps"
	"math"
	"math/rand/v2"
	"slices"
)

// Cut cuts the power. From now on, every call on m and on its open files fails with ErrPowerCut, except Close.
// Crash returns what the disk then holds.
func (m *FS) Cut() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cut = true
}

// Crash cuts the power and returns the file system that a restart would find, with nothing open, locked or
// unsynced. Everything that was synced survives. Unsynced changes survive with a probability of keepPercent (0 to
// 100). A write survives whole, not at all, or as some of its 512-byte sectors. A directory change survives whole
// or not at all. A sector that survives holds everything that was written to it until then.
//
// rng makes these choices, and may be nil if keepPercent is 0 or 100. The content of m does not change, so Crash
// with another rng shows another outcome of the same cut.
func (m *FS) Crash(rng *rand.Rand, keepPercent int) *FS {
	m.Cut()
	return m.CrashClone(rng, keepPercent)
}

// CrashClone is Crash without the power cut. m keeps running, and the result is what a cut at this moment would
// have left. It copies the lists of pages, but not their bytes.
func (m *FS) CrashClone(rng *rand.Rand, keepPercent int) *FS {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := crash{rng: rng, keep: keepPercent, dirs: map[*node]map[string]*node{}, done: map[*node]*node{}}
	c.directories(m.journal)
	after := New(Options{Capacity: m.capacity})
	after.root = c.survivor(m.root)
	for _, n := range c.done {
		after.used += int64(len(n.data.pages))
	}
	return after
}

// crash holds the state of one call to Crash.
type crash struct {
	rng  *rand.Rand
	keep int                        // per cent
	dirs map[*node]map[string]*node // old directory to surviving entries, where they differ from synced
	done map[*node]*node            // old file to its survivor: hard links stay linked
}

func (c *crash) chance() bool {
	switch c.keep {
	case 0, 100:
		return c.keep == 100
	}
	return c.rng.IntN(100) < c.keep
}

// directories decides which directory changes survive: those that are chosen at random and do not depend on a lost
// change.
func (c *crash) directories(journal []dirChange) {
	lost := map[claim]bool{}
	for i := range journal {
		ch := &journal[i]
		orphan := slices.ContainsFunc(ch.wants(), func(cl claim) bool { return lost[cl] })
		if !c.chance() || orphan {
			for _, cl := range ch.provides() {
				lost[cl] = true
			}
			continue
		}
		for _, s := range ch.sets {
			s.apply(c.entries(s.dir))
		}
	}
}

// entries returns a private copy of a directory's surviving entries.
func (c *crash) entries(dir *node) map[string]*node {
	if c.dirs[dir] == nil {
		c.dirs[dir] = maps.Clone(dir.synced)
	}
	return c.dirs[dir]
}

// survivor returns what survives of a node and its descendants.
func (c *crash) survivor(old *node) *node {
	if !old.isDir {
		return c.file(old)
	}
	n, entries := newDir(), c.entries(old)
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		child := c.survivor(entries[name])
		child.links++
		n.entries[name], n.synced[name] = child, child
	}
	return n
}

func (c *crash) file(old *node) *node {
	if n := c.done[old]; n != nil {
		return n
	}
	n := &node{data: *c.content(&old.data)}
	c.done[old] = n
	return n
}

// content replays the un-synced changes into a page cache, and lets some
// sectors of it reach the disk after each.
func (c *crash) content(old *content) *content {
	disk, cache := old.durable(), old.durable()
	limit := int64(math.MaxInt64) // sectors that end past it wait for a lost truncation
	for _, ch := range old.pending {
		was := cache.size
		cache.apply(ch)
		switch {
		case ch.kind != changeTruncate:
			c.writeback(disk, cache, ch, limit)
		case limit == math.MaxInt64 && c.chance():
			disk.truncate(ch.off)
		default: // metadata is ordered, so changes that depend on a lost truncation are lost too
			limit = min(limit, was, ch.off)
		}
	}
	disk.dropZeros()
	disk.settle()
	return disk
}

// writeback copies the surviving sectors of a write or hole from cache to disk.
func (c *crash) writeback(disk, cache *content, ch change, limit int64) {
	end := min(ch.off+ch.n, cache.size)
	first, last := ch.off/sectorSize, (end-1)/sectorSize
	if end <= ch.off {
		return
	}
	torn := c.keep > 0 && c.keep < 100 && last > first && c.rng.IntN(3) == 0
	whole := !torn && c.chance()
	for s := first; s <= last && (s+1)*sectorSize <= limit && (torn || whole); s++ {
		if whole || c.chance() {
			disk.copySector(cache, s, ch.kind == changeWrite)
		}
	}
	if torn && ch.kind == changeWrite && c.chance() { // the new length survived, but the bytes did not
		disk.size = max(disk.size, min(end, limit))
	}
}

// copySector copies sector s from src. If grow is set, it may extend the file.
func (c *content) copySector(src *content, s int64, grow bool) {
	from := s * sectorSize
	if grow {
		c.size = max(c.size, min(from+sectorSize, src.size))
	}
	n := min(sectorSize, c.size-from) // no bytes may lie past the size
	if n <= 0 {
		return
	}
	i, at := from/pageSize, from%pageSize
	if p := src.pages[i]; p != nil {
		copy(c.own(i)[at:at+n], p[at:])
	} else if c.pages[i] != nil {
		clear(c.own(i)[at : at+n])
	}
}

// dropZeros frees changed pages that hold only zeros.
func (c *content) dropZeros() {
	for i := range c.undo {
		if p := c.pages[i]; p != nil && *p == (page{}) {
			delete(c.pages, i)
		}
	}
}
