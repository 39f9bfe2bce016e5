package catalog

import (
	"strake/internal/errs"
	"strake/internal/layout"
)

// Yields tells whether the holder gives way without force: a janitor does, to
// all but janitors.
func (t *Tables) Yields(holder layout.SessionID, to *Session) bool {
	h, _ := t.Sessions.Get(holder)
	return h.Janitor && !to.Janitor
}

// AddCut appends a cut. One with the same seq says no more than the newer. Past
// the bound the oldest goes: every sealed segment of its epochs ends at or
// before it (I5), so it only repeats what the seals say.
func AddCut(v *Volume, c Cut) {
	cuts := append([]Cut(nil), v.Cuts...)
	if n := len(cuts); n > 0 && cuts[n-1].Seq == c.Seq {
		cuts = cuts[:n-1]
	}
	cuts = append(cuts, c)
	v.Cuts = cuts[max(0, len(cuts)-MaxCuts):]
	v.LastSeq = max(v.LastSeq, c.Seq)
	cutResumable(&v.Writer, c)
}

// Current gives a copy of a volume's record to a command of its writer, and
// refuses one of another epoch.
func (t *Tables) Current(op string, id layout.VolumeID, e layout.Epoch) (*Volume, error) {
	v := t.Volume(id)
	switch {
	case v == nil || v.Purged && (v.Holder == 0 || e != v.Epoch):
		return nil, errs.New(errs.NotFound, op, "there is no volume %d", id)
	case e < v.Epoch:
		return nil, errs.New(errs.StaleEpoch, op, "epoch %d of volume %s has ended: epoch %d belongs to %s", e, v.FullName(), v.Epoch, t.writer(v)).
			WithHint("stop writing; reopen the volume to take it back")
	case e > v.Epoch || e == 0:
		return nil, errs.New(errs.InvalidArgument, op, "volume %s is at epoch %d, not %d", v.FullName(), v.Epoch, e)
	}
	return v, nil
}

func (t *Tables) writer(v *Volume) string {
	if v.Holder == 0 {
		return "no current writer"
	}
	return t.Owner(v.Holder)
}

// LeaseHeld advises no force: only the caller knows whether it has any.
func (t *Tables) LeaseHeld(op string, v *Volume) error {
	owner := t.Owner(v.Holder)
	err := errs.New(errs.LeaseHeld, op, "it is open for writing by %s (session %d, epoch %d)", owner, v.Holder, v.Epoch)
	if layout.IsJob(owner) {
		return err.WithHint("leave the chunk server running, and retry later")
	}
	return err.WithHint("close it there; the lease of a killed writer expires automatically")
}

// cutResumable notes where the writer's log ended, at the first cut after its epoch.
func cutResumable(w *Resumable, c Cut) {
	if w.Epoch != 0 && c.Before > w.Epoch {
		w.Epoch, w.Cut = 0, c.Seq
	}
}

// Owner gives a session's text for people.
func (t *Tables) Owner(id layout.SessionID) string {
	if s, ok := t.Sessions.Get(id); ok && s.Owner != "" {
		return s.Owner
	}
	return "a session without a name"
}
