package iotrace

import (
	"cmp"
	"slices"
	"time"
)

// reorderWindow is how many records a request may be out of place.
const reorderWindow = 1 << 17

// reorder sorts a stream of records by their start, and makes the first one start at 0.
// strake's traces need it, because they list requests as they complete.
type reorder struct {
	visit       func(Record) error
	held        []Record
	first, last time.Duration // the start times of the first and last records passed to visit
	count       int64         // records passed on
	late        int64         // records passed on whose start had to be moved
}

func (o *reorder) add(r Record) error {
	o.held = append(o.held, r)
	if len(o.held) < 2*reorderWindow {
		return nil
	}
	return o.pass(reorderWindow)
}

func (o *reorder) flush() error { return o.pass(len(o.held)) }

// pass visits the n earliest records.
func (o *reorder) pass(n int) error {
	slices.SortStableFunc(o.held, func(a, b Record) int { return cmp.Compare(a.Start, b.Start) })
	for _, r := range o.held[:n] {
		if o.count == 0 {
			o.first, o.last = r.Start, r.Start
		}
		o.count++
		if r.Start < o.last {
			o.late++
		}
		o.last = max(o.last, r.Start)
		r.Start = o.last - o.first
		if err := o.visit(r); err != nil {
			return err
		}
	}
	o.held = slices.Delete(o.held, 0, n)
	return nil
}
