package profile

import (
	"cmp"
	"maps"
	"math/bits"
	"slices"

	"strake/ctl/profile/iotrace"
	"strake/internal/layout"
)

const (
	// slotBytes is the unit in which the node cache allocates space.
	slotBytes = iotrace.GroupBytes
	// maxSlots bounds the slots that are tracked. Beyond it, they are sampled by their hash.
	maxSlots = 1 << 18
	// curvePoints is the number of cache sizes in a WorkingSet.
	curvePoints = 50
)

// WorkingSet measures the distinct 4 KiB blocks that a trace touches.
type WorkingSet struct {
	Bytes        int64        `json:"bytes"`
	ReadBytes    int64        `json:"read_bytes"`
	WrittenBytes int64        `json:"written_bytes"`
	Estimated    bool         `json:"estimated"`    // from a sample of the blocks
	RereadShare  float64      `json:"reread_share"` // of the blocks read, those that had been read before
	Cache        []CachePoint `json:"cache"`
}

// CachePoint is the hit ratio of a cache that starts empty and keeps the data that is read most.
type CachePoint struct {
	Bytes    int64   `json:"bytes"`
	HitRatio float64 `json:"hit_ratio"`
}

// blockSample tracks the blocks of one slot in 2^shift.
type blockSample struct {
	slots      map[uint64]slot // by hash
	shift      int
	blocksRead int64 // in all slots
}

type slot struct {
	read, written uint64 // a bit for each block
	rereads       int64  // the number of block reads that repeat an earlier one
}

func (s *blockSample) add(r iotrace.Record) {
	if s.slots == nil {
		s.slots = map[uint64]slot{}
	}
	for number, mask := range r.Blocks() {
		if r.Op == iotrace.OpRead {
			s.blocksRead += int64(bits.OnesCount64(mask))
		}
		hash := mix(r.File, number)
		if bits.TrailingZeros64(hash) < s.shift {
			continue
		}
		state := s.slots[hash]
		if r.Op == iotrace.OpRead {
			state.rereads += int64(bits.OnesCount64(state.read & mask))
			state.read |= mask
		} else {
			state.written |= mask
		}
		s.slots[hash] = state
		if len(s.slots) > maxSlots {
			s.shift++
			maps.DeleteFunc(s.slots, func(hash uint64, _ slot) bool { return bits.TrailingZeros64(hash) < s.shift })
		}
	}
}

func (s *blockSample) result() WorkingSet {
	w := WorkingSet{Estimated: s.shift > 0, Cache: []CachePoint{}}
	size := func(mask uint64) int64 { return int64(bits.OnesCount64(mask)) * layout.BlockSize << s.shift }
	var rereads []int64
	for _, state := range s.slots {
		w.Bytes += size(state.read | state.written)
		w.ReadBytes += size(state.read)
		w.WrittenBytes += size(state.written)
		if state.rereads > 0 {
			rereads = append(rereads, state.rereads)
		}
	}
	if len(rereads) > 0 {
		// A sample may miss the few hottest slots, but it counts the misses well.
		w.RereadShare = max(0, 1-ratio(w.ReadBytes/layout.BlockSize, s.blocksRead))
		w.Cache = s.cacheCurve(rereads, w.RereadShare)
	}
	return w
}

// cacheCurve returns the hit ratio for a range of cache sizes, from one slot up to all the slots that are
// reread.
func (s *blockSample) cacheCurve(rereads []int64, best float64) (curve []CachePoint) {
	slices.SortFunc(rereads, func(a, b int64) int { return cmp.Compare(b, a) })
	var missed int64
	for _, n := range rereads {
		missed += n
	}
	for i, n := range rereads {
		missed -= n
		if (i+1)*curvePoints/len(rereads) > i*curvePoints/len(rereads) {
			curve = append(curve, CachePoint{int64(i+1) * slotBytes << s.shift, max(0, best-ratio(missed<<s.shift, s.blocksRead))})
		}
	}
	return curve
}
