package reconcile

import (
	"container/list"

	"strake/internal/layout"
)

// waiting is the rebuild queue. It is ordered by priority, and first in, first out within one level. It is bounded.
// When it is full, a more urgent segment evicts the last of the least urgent ones, which the next pass over the
// listings finds again.
type waiting struct {
	limit  int
	places map[layout.SegmentID]*list.Element // each segment's element in queues
	queues [priorityLevels]list.List          // a list of waiter for each priority level
}

type waiter struct {
	segment  layout.SegmentID
	priority int
}

func newWaiting(limit int) waiting {
	return waiting{limit: limit, places: make(map[layout.SegmentID]*list.Element)}
}

func (w *waiting) count() int { return len(w.places) }

// put queues a segment at a priority level. A segment that is already queued at that level keeps its position. If
// its level has changed, it moves to the end of the new level.
func (w *waiting) put(id layout.SegmentID, priority int) {
	if at, ok := w.places[id]; ok {
		if at.Value.(waiter).priority == priority {
			return
		}
		w.drop(id)
	}
	if len(w.places) >= w.limit && !w.evictBelow(priority) {
		return
	}
	w.places[id] = w.queues[priority].PushBack(waiter{id, priority})
}

// evictBelow evicts one segment that is less urgent than the given level, and reports whether there was one.
func (w *waiting) evictBelow(priority int) bool {
	for level := priorityLevels - 1; level > priority; level-- {
		if last := w.queues[level].Back(); last != nil {
			w.drop(last.Value.(waiter).segment)
			return true
		}
	}
	return false
}

func (w *waiting) drop(id layout.SegmentID) {
	if at, ok := w.places[id]; ok {
		w.queues[at.Value.(waiter).priority].Remove(at)
		delete(w.places, id)
	}
}

// each visits the segments of one level in order, until visit returns false. visit may put or drop the
// segment that it is given.
func (w *waiting) each(priority int, visit func(layout.SegmentID) bool) {
	for at := w.queues[priority].Front(); at != nil; {
		next := at.Next()
		if !visit(at.Value.(waiter).segment) {
			return
		}
		at = next
	}
}
