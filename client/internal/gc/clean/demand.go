package clean

import (
	"strake/client/internal/fifo"
	"strake/internal/layout"
)

// maxDemand bounds the windows that a Demand remembers. It ignores further ones, which a later read finds again.
const maxDemand = 1 << 16

// Demand remembers the windows in which reads have found scattered blocks, in the order in which they were found.
type Demand struct {
	window layout.BlockCount
	read   map[layout.BlockNumber]layout.BlockCount // by a window's first block: how much of it was read, up to all
	queue  fifo.Queue[layout.BlockNumber]           // the keys of read
}

// NewDemand returns an empty Demand for windows of the given length.
func NewDemand(window layout.BlockCount) Demand {
	return Demand{window: window, read: map[layout.BlockNumber]layout.BlockCount{}}
}

// Len returns the number of windows.
func (d *Demand) Len() int { return d.queue.Len() }

// Add notes that a scattered range is being read. It reports whether the range's windows were read in full before.
func (d *Demand) Add(r layout.Range) (again bool) {
	again = true
	size := layout.BlockNumber(d.window)
	for start := r.Start - r.Start%size; start < r.End(); start += size {
		before, known := d.read[start]
		again = again && before == d.window
		if !known && d.Len() == maxDemand {
			continue
		}
		if !known {
			d.queue.Push(start)
		}
		overlap := layout.BlockCount(min(r.End(), start+size) - max(r.Start, start))
		d.read[start] = min(before+overlap, d.window)
	}
	return again
}

// Next removes the window that was found first, and returns it.
func (d *Demand) Next() (window layout.Range, ok bool) {
	if d.Len() == 0 {
		return window, false
	}
	start := d.queue.Pop()
	delete(d.read, start)
	return layout.Range{Start: start, Count: d.window}, true
}
