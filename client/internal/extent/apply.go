package extent

import (
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/stripe"
)

// Apply maps the header's ranges. Headers must arrive in seq order without gaps. A header at or below Applied is
// already in the map and is skipped. Apply never needs a page, so a write never waits for the map: if the
// page with a block's old location is not loaded, the block is marked unsettled, and is subtracted from its
// old segment's live count later (see Settle). An error indicates a bug in the caller and leaves the map
// unchanged.
//
// A relocation stripe needs no special handling, because it takes its seq under the map lock and holds only blocks that
// Current confirmed under that lock. At its seq, each block therefore already has the content that the stripe carries:
// all lower seqs are in the map, and every later write has a higher seq and overrides it. Replay in seq order thus
// produces the same map, and a cut below the stripe leaves its source blocks mapped.
func (m *Map) Apply(h *stripe.Header) error {
	switch {
	case h.Flags&stripe.MapPage != 0:
		return errs.New(errs.InvalidArgument, "apply stripe header", "stripe %d holds map pages", h.Seq)
	case h.Seq <= m.applied:
		return nil
	case h.Seq != m.applied+1:
		return errs.New(errs.Internal, "apply stripe header", "seq %d after %d", h.Seq, m.applied)
	}
	l := m.active()
	add(&l.delta, uint64(h.Segment), 0)
	p := placeOf(h)
	for _, r := range h.Ranges {
		if r.Kind == stripe.Write {
			p.start, p.count = uint64(r.Start), r.Count
			m.put(p)
			p.index += uint16(r.Count)
			continue
		}
		m.put(run{start: uint64(r.Start), count: r.Count})
	}
	m.applied = h.Seq
	l.headers++
	l.ranges += int64(len(h.Ranges))
	l.bytes += int64(h.EncodedLen())
	return nil
}

// placeOf returns the location of a stripe's first payload block.
func placeOf(h *stripe.Header) run {
	return run{segment: uint64(h.Segment), offset: uint32(h.Offset / layout.BlockSize),
		unit: uint16(h.Shape.UnitBlocks()), mask: uint16(h.Shape.Data)}
}

// put maps p in the active layer and updates the live counts.
func (m *Map) put(p run) {
	l := m.active()
	m.pieces = append(m.pieces[:0], placeholder())
	at := l.seekRun(p.start)
	l.walkAt(at, p.start, p.end(), func(old *run, lo, hi uint64) {
		if old == nil {
			m.beneath(p, lo, hi)
			return
		}
		l.count(old.segment, -int64(hi-lo))
		m.piece(p, lo, hi, old.unsettled)
	})
	l.count(p.segment, int64(p.count))
	l.replace(at, p.start, p.end(), m.pieces)
}

func (m *Map) piece(p run, lo, hi uint64, unsettled bool) {
	p = p.clip(lo, hi)
	p.unsettled = unsettled
	m.pieces = push(m.pieces, p)
}

// beneath accounts for the blocks that p overwrites in [lo, hi), a range in which the active layer has no run.
func (m *Map) beneath(p run, lo, hi uint64) {
	l, f := m.active(), m.frozen()
	if f == nil {
		m.overBase(p, lo, hi)
		return
	}
	f.walk(lo, hi, func(old *run, lo, hi uint64) {
		if old == nil {
			m.overBase(p, lo, hi)
			return
		}
		l.count(old.segment, -int64(hi-lo))
		m.piece(p, lo, hi, false)
	})
}

// overBase accounts for the blocks that p overwrites in [lo, hi) of the base, the checkpointed pages below
// all layers. It subtracts them from the live counts immediately if the leaf is loaded and the range is
// small enough to scan under the lock. Otherwise it marks the range as unsettled.
func (m *Map) overBase(p run, lo, hi uint64) {
	l := m.active()
	if hi-lo <= layout.MaxStripeBlocks {
		if leaf := m.find(&m.extents, lo, 0); !leaf.missing() && leaf.hi >= hi {
			l.subtract(leaf.node, lo, hi)
			m.piece(p, lo, hi, false)
			return
		}
	}
	l.unsettled += hi - lo
	m.piece(p, lo, hi, true)
}

// Remap points blocks at a copy of them, without a stripe in the log. A replay does not repeat
// that, so the old place must stay readable until a root of this map is recorded.
func (m *Map) Remap(to Extent) {
	p := to.Place
	add(&m.active().delta, uint64(p.Segment), 0)
	m.put(run{start: uint64(to.Start), count: uint32(to.Count), segment: uint64(p.Segment), offset: uint32(p.Offset / layout.BlockSize),
		unit: uint16(p.Shape.UnitBlocks()), mask: uint16(p.Shape.Data), index: uint16(p.Index)})
}

// Remapped appends the parts of e that Remap put there since the last root, and that are still
// there. No checkpoint may be in progress.
func (m *Map) Remapped(e Extent, dst []Extent) []Extent {
	m.active().walk(uint64(e.Start), uint64(e.End()), func(r *run, lo, hi uint64) {
		if r == nil {
			return
		}
		if now := r.clip(lo, hi).extent(); now == e.Part(layout.BlockCount(now.Start-e.Start), now.Count) {
			dst = append(dst, now)
		}
	})
	return dst
}
