package catalog

import (
	"strake/internal/errs"
	"strake/internal/layout"
)

// CheckSeals refuses a list of seals that exceeds the limits or has a segment twice.
func CheckSeals(op string, seals []Seal) error {
	if len(seals) > MaxUnsealed {
		return errs.New(errs.TooLarge, op, "%d seals, at most %d", len(seals), MaxUnsealed)
	}
	seen := make(map[layout.SegmentID]bool, len(seals))
	for i := range seals {
		if seen[seals[i].Segment] {
			return errs.New(errs.InvalidArgument, op, "segment %d is listed twice", seals[i].Segment)
		}
		if n := len(seals[i].Shards); n > layout.MaxShards {
			return errs.New(errs.InvalidArgument, op, "segment %d: a seal of %d shards", seals[i].Segment, n)
		}
		seen[seals[i].Segment] = true
	}
	return nil
}

// JudgeSeals validates seals without changing any segment, and returns those still to be applied. For a
// sealed segment, an identical seal is a retry and is skipped, and a different one is a conflict. The seal of
// a deleted segment is skipped too, because its contents no longer matter. For an unsealed segment, allow
// makes the final check.
func (t *Tables) JudgeSeals(op string, v *Volume, seals []Seal, allow func(*Segment, *Seal) error) (todo []Seal, err error) {
	for i := range seals {
		seal := &seals[i]
		s, err := t.Named(op, seal.Segment)
		if err != nil {
			return nil, err
		}
		if s == nil { // a retry that arrived after the segment was deleted
			continue
		}
		if s.Volume != v.ID {
			return nil, errs.New(errs.NotFound, op, "segment %d does not belong to volume %s", seal.Segment, v.FullName())
		}
		if err := seal.Fits(s); err != nil {
			return nil, err
		}
		if !s.Unsealed() {
			if !SealedAs(s, seal) {
				return nil, errs.New(errs.Conflict, op, "segment %d is %v at seq %d with %d stripes, not at seq %d with %d",
					s.ID, s.State, s.Seal.Last, s.Seal.Count, seal.Last, seal.Count).
					WithHint("a segment is sealed only once; read its seal and continue from there")
			}
			continue
		}
		if s.Listed && seal.Count < s.Seal.Count {
			return nil, errs.New(errs.Conflict, op, "map segment %d: a root names %d stripes, the seal has %d", s.ID, s.Seal.Count, seal.Count)
		}
		if err := allow(s, seal); err != nil {
			return nil, err
		}
		todo = append(todo, *seal)
	}
	return todo, nil
}

// SealedAs reports whether the segment has this seal. A dropped segment matches an empty seal.
func SealedAs(s *Segment, seal *Seal) bool {
	if s.State == Dropped {
		return seal.Count == 0
	}
	return s.Seal.Equal(seal)
}

// CheckComplete checks that seals includes every unsealed segment of the epochs below e.
func (t *Tables) CheckComplete(op string, v *Volume, e layout.Epoch, seals []Seal) error {
	sealed := make(map[layout.SegmentID]bool, len(seals))
	for i := range seals {
		sealed[seals[i].Segment] = true
	}
	for _, id := range t.Members(t.Unsealed, uint64(v.ID)) {
		if s := t.Segment(id); s.Epoch < e && !sealed[id] {
			return errs.New(errs.InvalidArgument, op, "segment %d of epoch %d has no seal", id, s.Epoch).
				WithHint("an epoch is closed as a whole: a seal for each unsealed segment of lower epochs, in one command")
		}
	}
	return nil
}

// Named returns the segment with this ID, or nil if it was deleted. An ID that was never issued is an error.
func (t *Tables) Named(op string, id layout.SegmentID) (*Segment, error) {
	if id == 0 || id > t.Last.Segment {
		return nil, errs.New(errs.NotFound, op, "segment %d never existed", id)
	}
	return t.Segment(id), nil
}
