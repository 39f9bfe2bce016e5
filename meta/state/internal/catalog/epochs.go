package catalog

import (
	"strake/internal/errs"
	"strake/internal/layout"
)

// CheckSeals bounds a list of seals and refuses a segment that stands twice.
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

// JudgeSeals looks at each seal before any segment is changed. An equal seal of
// a sealed segment is a repeat and left out of todo; an unequal one conflicts.
// A segment that left the state had ended, and nothing that it held counts: its
// seal is left out too.
// allow has the last word on unsealed segments.
func (t *Tables) JudgeSeals(op string, v *Volume, seals []Seal, allow func(*Segment, *Seal) error) (todo []Seal, err error) {
	for i := range seals {
		seal := &seals[i]
		s, err := t.Named(op, seal.Segment)
		if err != nil {
			return nil, err
		}
		if s == nil { // a repeat that comes after the segment was deleted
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

// SealedAs tells whether the segment ended as the seal says.
func SealedAs(s *Segment, seal *Seal) bool {
	if s.State == Dropped {
		return seal.Count == 0
	}
	return s.Seal.Equal(seal)
}

// checkComplete: every segment that lower epochs left unsealed has its seal here.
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

// Named gives a segment that a command names. A segment that left the state
// gives nil; an id that was never handed out is refused.
func (t *Tables) Named(op string, id layout.SegmentID) (*Segment, error) {
	if id == 0 || id > t.Last.Segment {
		return nil, errs.New(errs.NotFound, op, "segment %d never existed", id)
	}
	return t.Segment(id), nil
}
