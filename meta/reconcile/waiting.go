package reconcile

import (
	"container/list"

	"strake/internal/layout"
)

// waiting is the rebuild queue. It is ordered by danger, and first in, first out within one level. It is bounded.
// When it is full, a segment in more danger evicts the last of the least endangered, which the next pass over the
// listings finds again.
type waiting struct {
	most   int
	places map[layout.SegmentID]*list.Element // each segment's element in lines
	lines  [dangers]list.List                 // a list of waiter for each level of danger
}

type waiter struct {
	segment layout.SegmentID
	danger  int
}

func newWaiting(most int) waiting {
	return waiting{most: most, places: make(map[layout.SegmentID]*list.Element)}
}

func (w *waiting) count() int { return len(w.places) }

// put queues a segment at a level of danger. A segment that is already queued at that level keeps its position. If
// its level has changed, it moves to the end of the new level.
func (w *waiting) put(id layout.SegmentID, danger int) {
	if at, ok := w.places[id]; ok {
		if at.Value.(waiter).danger == danger {
			return
		}
		w.drop(id)
	}
	if len(w.places) >= w.most && !w.makeWay(danger) {
		return
	}
	w.places[id] = w.lines[danger].PushBack(waiter{id, danger})
}

// makeWay evicts one segment in less danger than the given level, and reports whether there was one.
func (w *waiting) makeWay(danger int) bool {
	for least := dangers - 1; least > danger; least-- {
		if last := w.lines[least].Back(); last != nil {
			w.drop(last.Value.(waiter).segment)
			return true
		}
	}
	return false
}

func (w *waiting) drop(id layout.SegmentID) {
	if at, ok := w.places[id]; ok {
		w.lines[at.Value.(waiter).danger].Remove(at)
		delete(w.places, id)
	}
}

// each visits the segments of one level in order, until visit returns false. visit may put or drop the
// segment that it is given.
func (w *waiting) each(danger int, visit func(layout.SegmentID) bool) {
	for at := w.lines[danger].Front(); at != nil; {
		next := at.Next()
		if !visit(at.Value.(waiter).segment) {
			return
		}
		at = next
	}
}
