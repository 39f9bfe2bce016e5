package clean

import (
	"cmp"
	"maps"
	"slices"

	"strake/client/internal/extent"
	"strake/internal/layout"
)

// Retiring remembers data segments that hold no live block and that the metadata
// service has not retired yet. Retiring a segment records that the newest map root no longer uses it, so
// that it is deleted unless a snapshot needs it. Most of these segments were not sealed yet when their
// retirement was requested.
type Retiring struct {
	waiting map[layout.SegmentID]bool
	asked   []layout.SegmentID // requested for the root in progress
	empty   []layout.SegmentID // the waiting segments that had no live block when the map was frozen
}

// MaxRetired limits the segments in one list that a root retires. The next root retires the rest.
const MaxRetired = 1024

// NewRetiring returns a Retiring that starts with the given segments, which may be empty.
func NewRetiring(ids ...layout.SegmentID) *Retiring {
	r := &Retiring{waiting: map[layout.SegmentID]bool{}}
	for _, id := range ids {
		r.waiting[id] = true
	}
	return r
}

// Add adds the empty segments in list to the waiting set.
func (r *Retiring) Add(list []extent.SegmentLive) {
	for _, s := range list {
		if s.Blocks == 0 {
			r.waiting[s.Segment] = true
		}
	}
}

// FindEmpty finds the waiting segments that are empty now and accept no more stripes. A segment that still accepts stripes
// is skipped, because a stripe in flight may still be redirected to it. A root that included that stripe would then
// refer to a retired segment. If map pages are missing, FindEmpty returns them.
func (r *Retiring) FindEmpty(tree *extent.Map, appendable func(layout.SegmentID) bool) (need []extent.PageRef) {
	r.empty = r.empty[:0]
	for _, id := range slices.Sorted(maps.Keys(r.waiting)) {
		n, missing := tree.Live(id)
		switch {
		case missing != nil:
			if len(need) == 0 || need[len(need)-1] != missing[0] {
				need = append(need, missing...)
			}
		case appendable(id): // checked again for the next root
		case n > 0:
			delete(r.waiting, id) // the checkpoint that finds it empty will report it
		case len(r.empty) < MaxRetired:
			r.empty = append(r.empty, id)
		}
	}
	return need
}

// ToRetire returns the segments that a root should retire: those that its checkpoint found empty, and those from the last
// call of FindEmpty.
func (r *Retiring) ToRetire(found []layout.SegmentID) []layout.SegmentID {
	r.asked = append(slices.Clone(found), r.empty...)
	slices.Sort(r.asked)
	r.asked = slices.Compact(r.asked)
	return r.asked[:min(len(r.asked), MaxRetired)]
}

// MarkRetired records which of the segments from ToRetire were retired. The others keep waiting.
func (r *Retiring) MarkRetired(gone []layout.SegmentID) {
	for _, id := range r.asked {
		r.waiting[id] = true
	}
	for _, id := range gone {
		delete(r.waiting, id)
	}
	r.asked = nil
}

// Surplus keeps the given number of the fullest map segments, and returns the others.
func Surplus(list []extent.SegmentLive, most int) (out []layout.SegmentID) {
	list = slices.Clone(list)
	slices.SortStableFunc(list, func(a, b extent.SegmentLive) int { return cmp.Compare(b.Blocks, a.Blocks) })
	for _, s := range list[min(most, len(list)):] {
		out = append(out, s.Segment)
	}
	return out
}
