package compact

import (
	"context"
	"maps"
	"slices"

	"strake/client/internal/extent"
	"strake/client/internal/gc/clean"
	"strake/client/internal/volmap"
	"strake/internal/layout"
	"strake/proto/pb"
)

// span holds the indexes of the oldest and the newest view that refer to a block, each plus one. Zero means
// none. The views are the volume's snapshots, oldest first, followed by its head.
type span struct{ first, last int32 }

// trace says which views refer to each block that was written to a data segment.
type trace struct {
	written []clean.Live
	spans   [][]span // by extent of written, and block
}

// traceAll finds which views refer to each block of some segments. It reads only the maps of the views that
// viewsToScan selects, and loads each of them once.
func (c *Compactor) traceAll(ctx context.Context, segments []*pb.HeldSegment, next bool) ([]trace, error) {
	traces, byView := make([]trace, len(segments)), map[int][]*trace{}
	for i, s := range segments {
		t := &traces[i]
		var err error
		if t.written, err = c.cfg.Map.WrittenIn(ctx, layout.SegmentID(s.Id)); err != nil {
			return nil, err
		}
		for _, e := range t.written {
			t.spans = append(t.spans, make([]span, e.Count))
		}
		for _, view := range c.viewsToScan(s, next) {
			byView[view] = append(byView[view], t)
		}
	}
	for _, view := range slices.Sorted(maps.Keys(byView)) {
		err := c.withView(ctx, view, func(m *volmap.Map) (err error) {
			for _, t := range byView[view] {
				if err == nil {
					err = t.add(ctx, m, int32(view+1))
				}
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return traces, nil
}

// add marks the blocks to which a view refers. Views come oldest first.
func (t *trace) add(ctx context.Context, m *volmap.Map, mark int32) error {
	return m.Current(ctx, len(t.written), func(i int) extent.Extent { return t.written[i].Extent }, func(i int, part extent.Extent) {
		spans := t.spans[i][part.Start-t.written[i].Start:][:part.Count]
		for j := range spans {
			spans[j].last = mark
			if spans[j].first == 0 {
				spans[j].first = mark
			}
		}
	})
}

// eachRun calls visit for each run of blocks to which the same views refer, with the oldest and
// the newest of them.
func (t *trace) eachRun(visit func(run clean.Live, first, last int)) {
	for i, spans := range t.spans {
		for from, to := 0, 0; from < len(spans); from = to {
			for to < len(spans) && spans[to] == spans[from] {
				to++
			}
			if s := spans[from]; s.first != 0 {
				visit(t.written[i].Part(layout.BlockCount(from), layout.BlockCount(to-from)), int(s.first-1), int(s.last-1))
			}
		}
	}
}
