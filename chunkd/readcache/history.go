package readcache

import "sync"

// blocksPerHistorySet sizes the history. The history has one region slot for every four cached blocks, so
// that it also remembers scattered small reads.
const blocksPerHistorySet = 16

// history remembers which blocks missed recently.
type history struct {
	mu    sync.Mutex // guards all below
	sets  []historySet
	clock uint64 // logical time: the total number of blocks that have missed
}

// historySet is one set of the set-associative history: the slots that a region may occupy.
type historySet [4]missedRegion

type missedRegion struct {
	hash   uint64
	blocks uint64 // a bit for each block that missed
	since  uint64 // the clock at the first of those misses
}

// missed records a miss. It reports whether all blocks of the run have missed before, at most
// horizon missed blocks ago.
func (h *history) missed(r run, horizon uint64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.clock += uint64(r.count)
	region := h.sets[r.hash>>16%uint64(len(h.sets))].place(r.hash)
	if region.hash != r.hash || h.clock-region.since > horizon {
		*region = missedRegion{hash: r.hash, since: h.clock}
	}
	blocks := (uint64(1)<<r.count - 1) << (r.first % regionBlocks)
	again := region.blocks&blocks == blocks
	region.blocks |= blocks
	return again
}

// place returns the slot that holds a region, or else the oldest slot.
func (s *historySet) place(hash uint64) *missedRegion {
	oldest := &s[0]
	for i := range s {
		if s[i].hash == hash {
			return &s[i]
		}
		if s[i].since < oldest.since {
			oldest = &s[i]
		}
	}
	return oldest
}
