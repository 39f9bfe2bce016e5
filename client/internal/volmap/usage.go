package volmap

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"

	"strake/client/internal/extent"
	"strake/client/internal/gc/clean"
	"strake/internal/errs"
	"strake/internal/layout"
)

const (
	// segmentStep is how many segments are counted in one critical section, and extentStep
	// how many extents are looked up.
	segmentStep = 4096
	extentStep  = 256
	// settleRounds bounds the rounds of page loads of Settle.
	settleRounds = 64
	// PageTries bounds how often the pages for one step are loaded: they may be evicted
	// again before the step uses them.
	PageTries = 16
)

// Settle makes the live counts exact, within a bounded number of page loads. Overwritten
// blocks that it does not reach still count as live.
func (m *Map) Settle(ctx context.Context) error { return m.settle(ctx, settleRounds) }

// SettleAll is like Settle without the bound, for a map that does not change.
func (m *Map) SettleAll(ctx context.Context) error { return m.settle(ctx, math.MaxInt) }

func (m *Map) settle(ctx context.Context, most int) error {
	rounds := 0
	return m.withPages(ctx, func() []extent.PageRef {
		rounds++
		if rounds > most {
			return nil
		}
		defer m.evict()
		return m.tree.Settle(pageParallel)
	})
}

// DataSegments lists the map's data segments with their live blocks.
func (m *Map) DataSegments(ctx context.Context) (list []extent.SegmentLive, err error) {
	for more := true; more && err == nil; {
		err = m.withPages(ctx, func() (need []extent.PageRef) {
			var after layout.SegmentID
			before := len(list)
			if before > 0 {
				after = list[before-1].Segment
			}
			list, need = m.tree.Segments(after, segmentStep, list)
			more = len(list)-before >= segmentStep
			m.evict()
			return need
		})
	}
	return list, err
}

// MapSegments lists the map segments of the newest root with their live blocks.
func (m *Map) MapSegments(ctx context.Context) (list []extent.SegmentLive, err error) {
	err = m.withPages(ctx, func() (need []extent.PageRef) {
		list, need = m.tree.MapSegments()
		return need
	})
	return list, err
}

// Forget drops segments that the metadata service no longer has.
func (m *Map) Forget(ids ...layout.SegmentID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.tree.Forget(ids...)
}

// LiveIn lists the live blocks of a segment, in block order. The stripe headers say what was
// written there, and the map says which of it is still current.
func (m *Map) LiveIn(ctx context.Context, id layout.SegmentID) (live []clean.Live, err error) {
	written, err := m.WrittenIn(ctx, id)
	if err != nil {
		return nil, errs.Wrap(err, "read the stripe headers")
	}
	for step := range slices.Chunk(written, extentStep) {
		loads := 0
		err := m.withPages(ctx, func() []extent.PageRef {
			found, need := clean.AppendCurrent(m.tree, live, step)
			if len(need) == 0 {
				live = found
				m.evict()
			} else {
				loads++
				if loads > PageTries {
					return nil
				}
			}
			return need
		})
		if err != nil {
			return nil, err
		}
		if loads > PageTries {
			return nil, errMapMemory()
		}
	}
	return live, nil
}

func errMapMemory() error {
	return errs.New(errs.Overloaded, "", "the extent map exceeds its memory limit").WithHint("raise Config.MapCap, or open fewer volumes at once")
}

// WrittenIn lists the extents that were written to a segment, in block order.
func (m *Map) WrittenIn(ctx context.Context, id layout.SegmentID) (written []clean.Live, err error) {
	found, err := m.cfg.Log.Locate(ctx, []layout.SegmentID{id})
	if err != nil {
		return nil, err
	}
	if len(found) != 1 {
		return nil, errs.New(errs.NotFound, "", "the segment no longer exists")
	}
	headers, err := m.cfg.Log.Stripes(ctx, found[0])
	for _, offset := range slices.Sorted(maps.Keys(headers)) {
		written = clean.AppendWritten(written, headers[offset])
	}
	slices.SortFunc(written, func(a, b clean.Live) int { return cmp.Compare(a.Start, b.Start) })
	return written, err
}
