package gc

import (
	"context"
	"slices"

	"strake/client/internal/extent"
	"strake/client/internal/gc/clean"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/space/collect"
	"strake/proto/pb"
)

const (
	// Reordering scans the volume in steps. A step ends once it has found stepBytes to move, or has
	// examined stepExtents extents. Between steps the Collector checks again that it may reorder.
	stepBytes   = 16 << 20
	stepExtents = 1 << 16
	// maxSkip is how many blocks of a hole one lookup skips at most: 64 GiB.
	maxSkip = 1 << 24
	// A volume is scanned again after one write for every extentsPerWrite extents, so that
	// scans cost a constant time per write.
	extentsPerWrite = 8
)

// scan is a pass over the volume in block order. One that is interrupted continues in a
// later collection.
type scan struct {
	next        layout.BlockNumber
	done        bool
	writes      uint64 // the application's write count when the scan began
	extents     uint64 // how many extents the scan left in place
	snapshotSeq uint64 // the highest seq that a snapshot held meanwhile
}

// outdated reports whether a finished scan is worth repeating.
func (s *scan) outdated(writes, snapshotSeq uint64) bool {
	return s.done && (writes-s.writes > s.extents/extentsPerWrite || snapshotSeq < s.snapshotSeq)
}

// mayReorder reports whether the volume has no more urgent work pending, and the cell has
// space for a second copy of the blocks until their old segments are freed.
func mayReorder(info *pb.Volume) bool {
	return !info.Pressed && !info.Flattening && !info.Reshaping && len(info.LostSegments) == 0
}

// reorder defragments the volume, until the scan ends or the application writes. It judges one window (a
// range of blocks of fixed length) at a time, and rewrites those that are fragmented; see clean.Order. It
// returns only errors that would make cleaning fail too.
func (c *Collector) reorder(ctx context.Context, report *Report) (interrupted bool, err error) {
	writes := c.cfg.Writer.Writes()
	for more := true; more && err == nil; {
		more, err = c.reorderRound(ctx, writes, report)
	}
	if kind := errs.KindOf(err); ctx.Err() == nil && !c.writerStopped() && (kind == errs.NoSpace || unreadable(kind)) {
		c.cfg.Log.Warn("reordering postponed", "volume", c.cfg.Volume, "err", err)
		err = nil
	}
	return !c.scan.done && c.cfg.Writer.Writes() != writes, err
}

// reorderRound moves up to collect.RoundBytes, and records a root that frees the emptied segments.
func (c *Collector) reorderRound(ctx context.Context, writes uint64, report *Report) (more bool, err error) {
	r, moved := round{done: Round{Reordered: true}}, int64(0)
	for first := true; err == nil && moved < collect.RoundBytes; first = false {
		var list []clean.Live
		if list, more, err = c.planStep(ctx, writes, first); !more || err != nil {
			break
		}
		var n int64
		n, err = c.move(ctx, &r, list)
		moved += n
	}
	report.Moved += moved
	if moved == 0 {
		return false, err
	}
	u, measureErr := c.measure(ctx, layout.Held{})
	if measureErr != nil {
		return false, measureErr
	}
	for _, s := range u.Own {
		if s.Live == 0 {
			r.done.Emptied++
		}
	}
	return more, c.finishRound(ctx, &r, report, err)
}

// planStep advances the scan and returns the blocks to move, in order. ok is false if
// reordering must stop. With refresh it first looks up the volume's segments.
func (c *Collector) planStep(ctx context.Context, writes uint64, refresh bool) (list []clean.Live, ok bool, err error) {
	info, err := c.lookUpVolume(ctx)
	if err != nil || !mayReorder(info) || c.cfg.Writer.Writes() != writes || c.cfg.Writer.Starved() {
		return nil, false, err
	}
	if c.scan == (scan{}) || c.scan.outdated(writes, info.FrozenSeq) {
		c.scan = scan{writes: writes}
	}
	if c.scan.done {
		return nil, false, nil
	}
	if refresh {
		if _, err := c.measure(ctx, layout.Held{}); err != nil {
			return nil, false, err
		}
	}
	next := c.scan
	if list, err = c.findFragmented(ctx, &next, info); err != nil {
		return nil, false, err
	}
	if open := c.segments.unsealed(list); len(open) > 0 {
		return nil, true, c.seal(ctx, open) // the next step looks at the same windows
	}
	if len(list) > 0 { // a cell that lacks servers grants a narrow geometry, which wastes space
		if g, _, err := c.cfg.Writer.RelocationRoom(ctx); err != nil || g != c.core.Geometry {
			return nil, false, err
		}
	}
	c.scan = next // advance even if the blocks turn out to be unreadable
	return list, true, nil
}

// seal ends open segments. Only a segment's seal shows whether a snapshot holds it, and only a
// sealed segment can be freed.
func (c *Collector) seal(ctx context.Context, ids []layout.SegmentID) error {
	if err := c.cfg.Writer.Seal(ctx, ids); err != nil {
		return err
	}
	if _, err := c.measure(ctx, layout.Held{}); err != nil {
		return err
	}
	for _, id := range ids {
		if info, exists := c.segments[id]; exists && !info.sealed {
			return errs.New(errs.Unavailable, "", "segment %d is not sealed yet", id)
		}
	}
	return nil
}

// findFragmented advances a scan by one step, and returns the unshared blocks of its fragmented windows.
func (c *Collector) findFragmented(ctx context.Context, s *scan, info *pb.Volume) (list []clean.Live, err error) {
	order, held := clean.NewOrder(c.core.Geometry, c.cfg.BatchRows), layout.Held{Newest: layout.Seq(info.FrozenSeq)}
	order.Pack = info.HoldsFiles // each small file was flushed by itself
	end := layout.BlockNumber(layout.Blocks(c.cfg.Map.Size()))
	if !c.segments.anyUnshared(held) {
		s.next = end
	}
	var blocks layout.BlockCount
	for seen := 0; s.next < end && blocks.Bytes() < stepBytes && seen < stepExtents; {
		var window []extent.Extent
		if window, s.next, err = c.nextWindow(ctx, s.next, end, order.Window); err != nil {
			return nil, err
		}
		n := len(window)
		window = slices.DeleteFunc(window, func(e extent.Extent) bool { return !c.segments[e.Place.Segment].unshared(held) })
		seen += n
		if !order.Poor(window) {
			s.extents += uint64(n)
			continue
		}
		for _, e := range window {
			list, blocks = append(list, clean.Live{Extent: e}), blocks+e.Count
		}
	}
	s.done, s.snapshotSeq = s.next >= end, max(s.snapshotSeq, info.FrozenSeq)
	return list, nil
}

// nextWindow finds the first window at or after at that holds data. It returns the window's data extents
// and its end.
func (c *Collector) nextWindow(ctx context.Context, at, end layout.BlockNumber, window layout.BlockCount) ([]extent.Extent, layout.BlockNumber, error) {
	for n := layout.BlockCount(1); at < end && ctx.Err() == nil; {
		r := layout.Range{Start: at, Count: min(n*window, layout.BlockCount(end-at))}
		list, err := c.cfg.Map.Lookup(ctx, r)
		list = slices.DeleteFunc(list, func(e extent.Extent) bool { return e.Zero })
		switch {
		case err != nil || len(list) > 0 && n == 1:
			return list, r.End(), err
		case len(list) > 0:
			at, n = at+layout.BlockNumber(layout.BlockCount(list[0].Start-at)/window*window), 1
		default:
			at, n = r.End(), min(2*n, max(1, maxSkip/window))
		}
	}
	return nil, at, errs.Wrap(ctx.Err(), "scan the extent map")
}

// unshared reports whether no snapshot, tag or clone needs the segment, as far as is known
// before its seal. A clone holds a snapshot of its origin.
func (s segmentInfo) unshared(held layout.Held) bool {
	return s.own && (!s.sealed || !held.Holds(s.first))
}

func (c segmentCache) anyUnshared(held layout.Held) bool {
	for _, s := range c {
		if s.unshared(held) && !s.isMap {
			return true
		}
	}
	return false
}

// unsealed returns the segments of a list's blocks that are not sealed.
func (c segmentCache) unsealed(list []clean.Live) (ids []layout.SegmentID) {
	for _, e := range list {
		if id := e.Place.Segment; !c[id].sealed && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}
