package state

import (
	"strake/internal/errs"
	"strake/internal/layout"
)

// Resumable records a volume's last writer, so that it can continue after a crash or an
// expired session. Recovery and cleaning by chunk servers do not change the volume's
// content, so they leave the record in place. Any other writer replaces it.
type Resumable struct {
	Token uint64       `cbor:"1,keyasint,omitempty" since:"8"` // chosen by the writer; 0: the last writer is not resumable
	Epoch layout.Epoch `cbor:"2,keyasint,omitempty" since:"8"` // the writer's epoch until that is closed, then 0
	Cut   layout.Seq   `cbor:"3,keyasint,omitempty" since:"8"` // where that epoch's log ended, once Epoch is 0
}

// admit checks that a writer that asks to resume finds the volume as it left it. While
// its epoch is not closed, the writer recovers the log and checks the end itself.
func (w Resumable) admit(op string, c AcquireLease) error {
	switch {
	case !c.Resume:
		return nil
	case w.Token == 0 || w.Token != c.Token:
		return errs.New(errs.Conflict, op, "another writer has opened the volume since")
	case w.Epoch == 0 && w.Cut < c.ResumeSeq:
		return errs.New(errs.Conflict, op, "acknowledged writes that were not flushed are lost: the log ends at seq %d, not at %d", w.Cut, c.ResumeSeq)
	}
	return nil
}

// granted updates the record for a lease that begins epoch e. A maintenance session
// only recovers or cleans.
func (w *Resumable) granted(c AcquireLease, e layout.Epoch, maintenance bool) {
	switch {
	case c.Token != 0:
		*w = Resumable{Token: c.Token, Epoch: e}
	case !maintenance || c.Force:
		*w = Resumable{}
	}
}

// cut notes where the writer's log ended, at the first cut after its epoch.
func (w *Resumable) cut(c Cut) {
	if w.Epoch != 0 && c.Before > w.Epoch {
		w.Epoch, w.Cut = 0, c.Seq
	}
}
