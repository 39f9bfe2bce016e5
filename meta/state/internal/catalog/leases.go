package catalog

import (
	"strake/internal/errs"
	"strake/internal/layout"
)

// Yields reports whether a session may take holder's lease without force. Only a maintenance session yields,
// and only to an ordinary session.
func (t *Tables) Yields(holder layout.SessionID, to *Session) bool {
	h, _ := t.Sessions.Get(holder)
	return h.Janitor && !to.Janitor
}

// AddCut appends a cut. It replaces the last cut if that has the same seq, because the new one implies it.
// Beyond MaxCuts the oldest cut is dropped. That is safe because every sealed data segment of its epochs ends
// at or before it (invariant I5 in doc.go), so it adds nothing to the seals.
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

// Current returns a copy of a volume's record, or an error if e is not its current epoch.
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

// LeaseHeld returns the error for a leased volume. The hint omits force, which not every caller offers.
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

// Owner returns a description of a session for messages.
func (t *Tables) Owner(id layout.SessionID) string {
	if s, ok := t.Sessions.Get(id); ok && s.Owner != "" {
		return s.Owner
	}
	return "a session without a name"
}
