package collect

import (
	"cmp"
	"slices"

	"strake/internal/layout"
)

// MinGarbage is the amount of garbage that is never collected, in bytes on all shards. A round costs a map root, which
// is not worthwhile for less.
const MinGarbage = 4 << 20

// These are the minimum gain of a victim, as a fraction of what it stores. A held segment must gain more, because its
// space is freed only later, and the moved blocks are stored twice until then.
const (
	LeastGain = 20 // one twentieth
	heldGain  = 2  // half
)

// Segment is a sealed segment that can be emptied.
type Segment struct {
	ID     layout.SegmentID
	Live   layout.BlockCount // blocks that the map refers to
	Stored int64             // bytes on all shards, parity included
	Shards int
	Last   layout.Seq // the seq of its last stripe
	Held   bool       // a snapshot needs it for now
	// Compact means that snapshots hold it, and that Live includes their blocks. Package compact empties it.
	Compact bool
	// Cloned means that one of those snapshots has clones, so it is freed only once the clones have caught up.
	Cloned bool
}

// Needs returns the bytes that n blocks take on all shards when they are packed into full stripes.
func Needs(n layout.BlockCount, g layout.Geometry) int64 {
	rows := (n + layout.BlockCount(g.K) - 1) / layout.BlockCount(g.K)
	return rows.Bytes() * int64(g.Shards())
}

// Gain returns the bytes that emptying the segment frees, minus what its live blocks take elsewhere, and at least 0. A
// held segment gains nothing until half of it is garbage.
func (s *Segment) Gain(g layout.Geometry) int64 {
	gain := max(0, s.Stored-Needs(s.Live, g))
	if s.Held && gain < s.Stored/heldGain {
		return 0
	}
	return gain
}

// Free returns the segments whose space is freed as soon as they are emptied.
func Free(list []Segment) (free []Segment) {
	for _, s := range list {
		if !s.Held {
			free = append(free, s)
		}
	}
	return free
}

// Garbage returns the total garbage in the segments, and the total space that they need.
func Garbage(list []Segment, g layout.Geometry) (garbage, needed int64) {
	for i := range list {
		gain := list[i].Gain(g)
		garbage, needed = garbage+gain, needed+list[i].Stored-gain
	}
	return garbage, needed
}

// Goal says how much garbage a volume may have, in thousandths of the space that it needs. Cleaning starts above Start
// and continues down to Stop. Garbage of up to Least bytes on all shards is never collected.
type Goal struct{ Start, Stop, Least int64 }

// These are the goals. Moving a block costs most when segments are nearly full, so each goal tolerates as much
// garbage as its situation allows.
var (
	Busy    = Goal{1000, 800, MinGarbage} // while the volume is written
	Filling = Goal{500, 400, MinGarbage}  // while it is written, in a cell that is filling up
	Idle    = Goal{100, 50, MinGarbage}   // while it is not written
	Urgent  = Goal{0, 0, MinGarbage / 16} // while writes depend on the collection
)

// Excess returns how much garbage should be collected, or 0 for none.
func (o Goal) Excess(garbage, needed int64) int64 {
	if garbage <= max(needed/1000*o.Start, o.Least) {
		return 0
	}
	return garbage - needed/1000*o.Stop
}

// Choose returns the victims of one round, best first. It stops once they free excess bytes, or before they would move
// more than most blocks. It returns at least one segment if any gains enough. g is the geometry that relocated blocks
// get, and head is the volume's last seq.
func Choose(list []Segment, g layout.Geometry, head layout.Seq, excess int64, most layout.BlockCount) []Segment {
	oldest := head
	var victims []Segment
	for _, s := range list {
		oldest = min(oldest, s.Last)
		if gain := s.Gain(g); gain > 0 && gain >= s.Stored/LeastGain {
			victims = append(victims, s)
		}
	}
	span := float64(head-oldest) + 1
	worth := func(s *Segment) float64 {
		cost := s.Live.Bytes() + Needs(s.Live, g)
		return float64(s.Gain(g)) / float64(cost+layout.BlockSize) * (0.5 + float64(head-min(head, s.Last))/span)
	}
	slices.SortFunc(victims, func(a, b Segment) int {
		return cmp.Or(cmp.Compare(worth(&b), worth(&a)), cmp.Compare(a.ID, b.ID))
	})
	var moved layout.BlockCount
	for i := range victims {
		if excess <= 0 || i > 0 && moved+victims[i].Live > most {
			return victims[:i]
		}
		excess -= victims[i].Gain(g)
		moved += victims[i].Live
	}
	return victims
}

// Reclaimable returns the bytes that would be freed by emptying every segment with a large enough gain.
func Reclaimable(list []Segment, g layout.Geometry) (bytes int64) {
	for i := range list {
		if gain := list[i].Gain(g); gain >= list[i].Stored/LeastGain {
			bytes += gain
		}
	}
	return bytes
}

// Pages describes a map segment. Live counts its blocks that hold pages of the current root.
type Pages struct {
	ID     layout.SegmentID
	Live   layout.BlockCount
	Stored int64
	Shards int
}

// Vacate returns the map segments to move all pages out of, emptiest first. It keeps adding segments while the garbage
// exceeds both least bytes and half of what the map segments store, or while more than most of them remain.
func Vacate(list []Pages, g layout.Geometry, most int, least int64) (out []layout.SegmentID) {
	var garbage, stored int64
	gain := func(p *Pages) int64 { return max(0, p.Stored-Needs(p.Live, g)) }
	for i := range list {
		garbage, stored = garbage+gain(&list[i]), stored+list[i].Stored
	}
	list = slices.Clone(list)
	slices.SortFunc(list, func(a, b Pages) int {
		return cmp.Or(cmp.Compare(a.Live*layout.BlockCount(max(b.Stored, 1)), b.Live*layout.BlockCount(max(a.Stored, 1))), cmp.Compare(a.ID, b.ID))
	})
	for i := range list {
		p := &list[i]
		many := len(list)-len(out) > most
		if !many && (garbage <= max(least, stored/2) || gain(p) < p.Stored/4) {
			break
		}
		out = append(out, p.ID)
		garbage, stored = garbage-gain(p), stored-gain(p)
	}
	return out
}
