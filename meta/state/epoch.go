package state

import (
	"slices"
	"strings"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state/internal/catalog"
)

func (c SealSegments) check() error {
	if len(c.Seals) == 0 {
		return errs.New(errs.InvalidArgument, "seal segments", "no seals")
	}
	return catalog.CheckSeals("seal segments", c.Seals)
}

func (c SealSegments) apply(t *machine, r *Result) error {
	op := "seal segments"
	v, err := t.Current(op, c.Volume, c.Epoch)
	if err != nil {
		return err
	}
	r.Volume = v.ID
	todo, err := t.JudgeSeals(op, v, c.Seals, func(s *Segment, _ *Seal) error {
		if s.Epoch != c.Epoch {
			return errs.New(errs.Conflict, op, "segment %d belongs to epoch %d: it is sealed together with the other segments of that epoch", s.ID, s.Epoch).
				WithHint("finish the recovery with CloseEpoch")
		}
		if s.State == Allocated {
			return errs.New(errs.Conflict, op, "segment %d is still being created", s.ID)
		}
		return nil
	})
	if err != nil {
		return err
	}
	r.Repeat = len(todo) == 0
	t.sealAll(todo, v, r)
	t.PutVolume(v)
	return nil
}

func (t *machine) sealAll(seals []Seal, v *Volume, r *Result) {
	for i := range seals {
		t.sealSegment(t.Segment(seals[i].Segment), seals[i], v, r)
	}
}

// sealSegment seals a segment, or drops it if it is empty.
func (t *machine) sealSegment(s *Segment, seal Seal, v *Volume, r *Result) {
	if seal.Count == 0 {
		t.setDropped(s, v, r)
		return
	}
	s.State, s.Seal, s.Listed = Sealed, seal, false
	if !s.Map {
		v.LastSeq = max(v.LastSeq, seal.Last)
	}
	t.PutSegment(s, v)
	r.emit(SegmentSealed{Segment: s.ID, First: seal.First, Last: seal.Last, Count: seal.Count})
}

func (c CloseEpoch) check() error {
	if len(c.Undecided) > MaxUndecided {
		return errs.New(errs.TooLarge, "close epoch", "a reason of %d bytes, at most %d", len(c.Undecided), MaxUndecided)
	}
	if c.Undecided != "" && (len(c.Seals) > 0 || c.Cut != 0) {
		return errs.New(errs.InvalidArgument, "close epoch", "an undecided recovery has neither cut nor seals")
	}
	if len(c.From) > MaxText || c.From != "" && !c.AcceptLoss {
		return errs.New(errs.InvalidArgument, "close epoch", "loss accepted from an address of %d bytes", len(c.From))
	}
	if c.AcceptLoss && (c.Undecided != "" || c.Cut < c.AcceptAfter) {
		return errs.New(errs.InvalidArgument, "close epoch", "loss was accepted after seq %d, not after %d", c.AcceptAfter, c.Cut)
	}
	return catalog.CheckSeals("close epoch", c.Seals)
}

func (c CloseEpoch) apply(t *machine, r *Result) error {
	op := "close epoch"
	v, err := t.Current(op, c.Volume, c.Epoch)
	if err != nil {
		return err
	}
	r.Volume, r.Epoch = v.ID, v.Epoch
	if c.Undecided != "" {
		return c.block(t, v, r)
	}
	if minCut := t.Vouched(v); !v.Closed && c.Cut < minCut {
		return errs.New(errs.Conflict, op, "volume %s: cut %d, but seals, cuts, root and snapshots require seq %d", v.FullName(), c.Cut, minCut).
			WithHint("the log cannot end before data that is sealed or in a snapshot")
	}
	todo, err := t.JudgeSeals(op, v, c.Seals, c.allow)
	if err != nil {
		return err
	}
	if v.Closed {
		return c.repeat(v, todo, r)
	}
	if err := t.CheckComplete(op, v, c.Epoch, todo); err != nil {
		return err
	}
	t.sealAll(todo, v, r)
	t.Reach(v)
	catalog.AddCut(v, Cut{Before: c.Epoch, Seq: c.Cut})
	v.Closed, v.Undecided = true, ""
	if c.AcceptLoss {
		c.recordLoss(t, v, r)
	}
	t.PutVolume(v)
	r.emit(EpochClosed{Volume: v.ID, Epoch: c.Epoch, Cut: c.Cut})
	return nil
}

// recordLoss adds an accepted loss to v.Losses, with the client that accepted it.
func (c CloseEpoch) recordLoss(t *machine, v *Volume, r *Result) {
	loss := Loss{Epoch: c.Epoch, Cut: c.Cut, After: c.AcceptAfter, AtUnix: c.AtUnix}
	if holder, ok := t.Sessions.Get(v.Holder); ok {
		loss.By = holder.Owner
	}
	if c.From != "" {
		loss.By = strings.TrimPrefix(loss.By+", from "+c.From, ", ")
	}
	losses := append(slices.Clone(v.Losses), loss)
	v.Losses = losses[max(0, len(losses)-MaxLosses):]
	r.emit(LossAccepted{Volume: v.ID, Epoch: c.Epoch, Cut: c.Cut, By: loss.By})
}

// block records why recovery can't decide. The epoch stays open, and a later
// CloseEpoch may still close it.
func (c CloseEpoch) block(t *machine, v *Volume, r *Result) error {
	if v.Closed {
		return errs.New(errs.Conflict, "close epoch", "volume %s: everything before epoch %d is decided already", v.FullName(), c.Epoch)
	}
	if v.Undecided == c.Undecided {
		r.Repeat = true
		return nil
	}
	v.Undecided = c.Undecided
	t.PutVolume(v)
	r.emit(RecoveryBlocked{Volume: v.ID, Epoch: c.Epoch, Reason: c.Undecided})
	return nil
}

// allow refuses a seal that can't be part of this recovery.
func (c CloseEpoch) allow(s *Segment, seal *Seal) error {
	if s.Epoch >= c.Epoch {
		return errs.New(errs.Conflict, "close epoch", "segment %d belongs to the recovering writer's own epoch %d", s.ID, s.Epoch).
			WithHint("seal it with SealSegments")
	}
	if seal.Last > c.Cut {
		return errs.New(errs.InvalidArgument, "close epoch", "segment %d ends at seq %d, beyond the cut %d", s.ID, seal.Last, c.Cut).
			WithHint("seal each segment at its stripes up to the cut")
	}
	return nil
}

// repeat handles a CloseEpoch after the first one has committed. An identical one succeeds. One with a
// different cut comes from a competing recovery, and is a conflict.
func (c CloseEpoch) repeat(v *Volume, todo []Seal, r *Result) error {
	was := layout.Seq(0)
	for _, cut := range v.Cuts {
		if cut.Before <= c.Epoch {
			was = cut.Seq
		}
	}
	if was != c.Cut || len(todo) > 0 {
		return errs.New(errs.Conflict, "close epoch", "volume %s: epoch %d was closed at seq %d, not at %d", v.FullName(), c.Epoch, was, c.Cut).
			WithHint("an earlier recovery closed it; reopen the volume and start from its cut")
	}
	r.Repeat = true
	return nil
}
