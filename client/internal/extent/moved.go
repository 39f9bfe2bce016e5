package extent

import (
	"strake/internal/errs"
	"strake/proto/stripe"
)

// Moved notifies the map that an unflushed stripe was appended again elsewhere, with the same seq and content. Blocks
// that still map to the old copy are remapped to the new one. A root covers only flushed stripes, so only the layers
// can refer to such a stripe and no page is needed. Moving a stripe that a checkpoint is already writing is a bug in
// the caller, and returns an Internal error.
func (m *Map) Moved(old, new *stripe.Header) error {
	if old.Seq != new.Seq || old.Blocks != new.Blocks {
		return errs.New(errs.InvalidArgument, "move stripe", "seq %d with %d blocks becomes seq %d with %d blocks",
			old.Seq, old.Blocks, new.Seq, new.Blocks)
	}
	if c := m.checkpoint; c != nil && c.begun && old.Seq <= c.covers {
		return errs.New(errs.Internal, "move stripe", "seq %d moves while the checkpoint up to %d is written", old.Seq, c.covers)
	}
	if old.Seq <= m.covers {
		return errs.New(errs.Internal, "move stripe", "seq %d moves, but the root covers %d", old.Seq, m.covers)
	}
	add(&m.active().delta, uint64(new.Segment), 0)
	if c := m.checkpoint; c != nil && old.Seq <= c.covers {
		// Stripes that a root covers are never replayed, so a later writer can learn of the segment only from the root.
		// It must retire the segment if nothing in it is live.
		add(&m.frozen().delta, uint64(new.Segment), 0)
	}
	for i := len(m.layers) - 1; i >= 0; i-- {
		for _, r := range old.Ranges {
			if r.Kind == stripe.Write {
				m.moveIn(i, placeOf(old), placeOf(new), uint64(r.Start), uint64(r.Start)+uint64(r.Count))
			}
		}
	}
	return nil
}

// moveIn changes the place of the old stripe's runs in one layer.
func (m *Map) moveIn(layer int, from, to run, lo, hi uint64) {
	l := m.layers[layer]
	for p := l.seekRun(lo); ; p = l.runs.next(p) {
		r := l.runs.at(p)
		if r == nil || r.start >= hi {
			return
		}
		if r.segment == 0 || !r.sameStripe(from) {
			continue
		}
		r.segment, r.offset, r.unit, r.mask = to.segment, to.offset, to.unit, to.mask
		l.count(from.segment, -int64(r.count))
		l.count(to.segment, int64(r.count))
		if layer > 0 {
			m.recountHidden(*r, from.segment)
		}
	}
}

// recountHidden corrects the counts for the parts of r that the active layer hides. They were subtracted from the old
// segment, and must now be subtracted from the new one.
func (m *Map) recountHidden(r run, old uint64) {
	l := m.active()
	l.walk(r.start, r.end(), func(over *run, lo, hi uint64) {
		if over != nil {
			l.count(old, int64(hi-lo))
			l.count(r.segment, -int64(hi-lo))
		}
	})
}
