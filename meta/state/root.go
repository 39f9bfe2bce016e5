package state

import (
	"bytes"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state/internal/catalog"
)

func (c RecordRoot) check() error {
	op := "record root"
	if c.Root.Number == 0 || len(c.Root.Page) == 0 || len(c.Root.Page) > MaxRootPage {
		return errs.New(errs.InvalidArgument, op, "root %d with a page of %d bytes, 1 to %d are allowed", c.Root.Number, len(c.Root.Page), MaxRootPage)
	}
	if len(c.Retired) > MaxSegmentList || len(c.RetiredMap) > MaxSegmentList {
		return errs.New(errs.TooLarge, op, "%d data and %d map segments retired, at most %d each", len(c.Retired), len(c.RetiredMap), MaxSegmentList).
			WithHint("retire the rest with the next root")
	}
	return catalog.CheckSeals(op, c.MapLists)
}

func (c RecordRoot) apply(t *machine, r *Result) error {
	op := "record root"
	v, err := t.Current(op, c.Volume, c.Epoch)
	if err != nil {
		return err
	}
	r.Volume = v.ID
	if c.Root.Number == v.Root.Number && c.Root.Covers == v.Root.Covers && bytes.Equal(c.Root.Page, v.Root.Page) {
		r.Repeat = true
		r.Segments = c.retiredOf(t)
		return nil
	}
	if err := c.checkRoot(v); err != nil {
		return err
	}
	lists, err := c.checkMapLists(t, v)
	if err != nil {
		return err
	}
	retired, err := c.toRetire(t, v)
	if err != nil {
		return err
	}
	v.Root = c.Root
	v.Root.Page = bytes.Clone(c.Root.Page)
	v.LastSeq = max(v.LastSeq, c.Root.Covers)
	forgetCuts(v)
	for i := range lists {
		s := t.Segment(lists[i].Segment)
		s.Seal, s.Listed = lists[i], true
		t.PutSegment(s, v)
	}
	for _, s := range retired {
		t.PutSegment(s, v)
		r.emit(SegmentRetired{Segment: s.ID})
	}
	r.Segments = c.retiredOf(t)
	t.forgetReplayed(v)
	if c.Flat && v.Origin != 0 && v.Flat == 0 {
		v.Flat, v.Flattening = v.Root.Number, false
		r.emit(VolumeFlattened{Volume: v.ID})
	}
	t.PutVolume(v)
	r.emit(RootRecorded{Volume: v.ID, Number: v.Root.Number, Covers: v.Root.Covers})
	t.releaseUnused(v, r)
	return nil
}

func (c RecordRoot) checkRoot(v *Volume) error {
	op := "record root of volume " + v.FullName()
	switch {
	case v.Holder == 0:
		return errs.New(errs.LeaseLost, op, "no writer holds epoch %d any more", c.Epoch).WithHint("reopen the volume")
	case !v.Closed:
		return errs.New(errs.Conflict, op, "the epochs before %d are not closed", c.Epoch).WithHint("finish the recovery first")
	case c.Root.Number != v.Root.Number+1:
		return errs.New(errs.Conflict, op, "root %d after root %d", c.Root.Number, v.Root.Number).WithHint("roots are numbered without gaps")
	case c.Root.Covers < v.Root.Covers:
		return errs.New(errs.InvalidArgument, op, "root %d covers seq %d, the one before covered %d", c.Root.Number, c.Root.Covers, v.Root.Covers)
	}
	return nil
}

// checkMapLists validates the stripe lists of unsealed map segments, and returns those to record. A list may
// only grow, because every page that a root refers to must stay readable. If a segment was sealed in the
// meantime, its list must equal the seal. Empty lists are ignored.
func (c RecordRoot) checkMapLists(t *machine, v *Volume) ([]Seal, error) {
	lists, err := t.JudgeSeals("record root", v, c.MapLists, func(s *Segment, _ *Seal) error {
		if !s.Map || s.State != Open {
			return errs.New(errs.InvalidArgument, "record root", "segment %d is %v, not an open map segment", s.ID, s.State)
		}
		return nil
	})
	kept := lists[:0]
	for _, l := range lists {
		if l.Count > 0 {
			kept = append(kept, l)
		}
	}
	return kept, err
}

// toRetire returns the segments that this root retires, with Retired set. The command lists only candidates:
// the writer knows which segments its map no longer refers to, but not which are sealed. toRetire skips
// segments that are already retired or deleted, and those of ancestors. It also skips unsealed segments and
// data segments that end above Root.Covers, which a later root may retire.
func (c RecordRoot) toRetire(t *machine, v *Volume) ([]*Segment, error) {
	if v.Purged { // its empty head says nothing about what its newest snapshot refers to
		return nil, nil
	}
	var out []*Segment
	for i, id := range append(append([]layout.SegmentID(nil), c.Retired...), c.RetiredMap...) {
		s, err := t.Named("record root", id)
		if err != nil {
			return nil, err
		}
		if s == nil || s.Volume != v.ID || isGone(s) {
			continue
		}
		if s.Map != (i >= len(c.Retired)) {
			return nil, errs.New(errs.InvalidArgument, "record root", "segment %d (map %v) can't be retired here", id, s.Map).
				WithHint("retire data and map segments separately")
		}
		if s.Unsealed() || !s.Map && s.Seal.Last > c.Root.Covers {
			continue
		}
		s.Retired = uint64(c.Root.Covers)
		if s.Map {
			s.Retired = uint64(c.Root.Number)
		}
		out = append(out, s)
	}
	return out, nil
}

// isGone reports whether the segment is dropped or retired.
func isGone(s *Segment) bool { return s.State == Dropped || s.Retired != 0 }

// retiredOf returns the IDs in Retired and RetiredMap that are retired, dropped, deleted or not the volume's.
func (c RecordRoot) retiredOf(t *machine) (out []layout.SegmentID) {
	for _, id := range append(append([]layout.SegmentID(nil), c.Retired...), c.RetiredMap...) {
		if s := t.Segment(id); s == nil || s.Volume != c.Volume || isGone(s) {
			out = append(out, id)
		}
	}
	return out
}

// forgetCuts drops the cuts that the root covers. It keeps the newest cut, which determines the next writer's
// first seq.
func forgetCuts(v *Volume) {
	var cuts []Cut
	for i, c := range v.Cuts {
		if c.Seq > v.Root.Covers || i == len(v.Cuts)-1 {
			cuts = append(cuts, c)
		}
	}
	v.Cuts = cuts
}

// forgetReplayed removes the segments that the new root covers from the Replayed index.
func (t *machine) forgetReplayed(v *Volume) {
	for _, id := range t.Members(t.Replayed, uint64(v.ID)) {
		if s := t.Segment(id); !s.Replayed(v) {
			t.Replayed.Remove(uint64(v.ID), uint64(id))
		}
	}
}
