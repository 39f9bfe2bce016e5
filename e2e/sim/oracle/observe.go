package oracle

import (
	"strake/client/simclient"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state"
	"strake/proto/stripe"
)

// The Oracle observes all processes, and passes their claims to the history and the checkers.

// Cut implements simclient.Observer.
func (o *Oracle) Cut(v layout.VolumeID, e layout.Epoch, h *stripe.Header) {
	o.Note("cut", uint64(v), uint64(e), uint64(h.Seq), uint64(h.Segment))
	o.Volume(v).cut(e, h)
}

// Acked implements simclient.Observer.
func (o *Oracle) Acked(v layout.VolumeID, e layout.Epoch, seq layout.Seq) {
	o.Note("acked", uint64(v), uint64(e), uint64(seq))
	o.Volume(v).writer(e).Acked = seq
}

// Flushed implements simclient.Observer.
func (o *Oracle) Flushed(v layout.VolumeID, e layout.Epoch, seq layout.Seq) {
	o.Note("flushed", uint64(v), uint64(e), uint64(seq))
	o.NoteFlushed(v, seq)
	o.Volume(v).claimFlushed(e, seq)
}

// Moved implements simclient.Observer.
func (o *Oracle) Moved(v layout.VolumeID, e layout.Epoch, seq layout.Seq, to layout.SegmentID) {
	o.Note("moved", uint64(v), uint64(e), uint64(seq), uint64(to))
	o.Rare("a stripe moved on")
}

// Ended implements simclient.Observer.
func (o *Oracle) Ended(v layout.VolumeID, e layout.Epoch, err error) {
	o.Note("writer ends", uint64(v), uint64(e), uint64(errs.KindOf(err)))
	switch kind := errs.KindOf(err); kind {
	case errs.Closed, errs.StaleEpoch, errs.LeaseLost:
	case errs.NotFound:
		if h := o.Volume(v); !h.Removed && o.Named(h.Name) == h { // else it was rolled back
			o.Fail("volume %d: the writer of epoch %d does not find it: %v", v, e, err)
		}
	default:
		o.Fail("volume %d: the writer of epoch %d ended by itself: %v", v, e, err)
	}
}

// Decided implements simclient.Observer.
func (o *Oracle) Decided(v layout.VolumeID, e layout.Epoch, d simclient.Decision, err error) {
	kind := errs.KindOf(err)
	o.Note("decided", uint64(v), uint64(e), uint64(d.Cut), uint64(kind))
	switch kind {
	case errs.OK:
		if d.Fallen > 0 {
			o.Rare("a stripe falls")
		}
		if d.Incomplete > 0 {
			o.Rare("a stripe stands with a shard missing")
		}
		if d.Tail > 0 {
			o.Rare("rolled forward by a tail copy")
		}
		if d.Discards {
			o.Rare("a discard recovered with m servers gone")
		}
		if d.Left {
			o.Rare("a tail recovered that nobody had sealed")
		}
	case errs.Undecided:
		o.Rare("undecidable for now")
		if d.Standing > 0 {
			o.Rare("what stands is out of reach for now")
		}
	case errs.Unavailable:
		o.Rare("too few shards answered a recovery")
	default:
		o.Fail("volume %d: recovery at epoch %d: %v", v, e, err)
	}
}

// Committed checks a command, right after it was first applied.
func (o *Oracle) Committed(cmd state.Command, r *state.Result, view *state.View) {
	o.Note("commit", uint64(cmd.Type()), uint64(errs.KindOf(r.Err)), uint64(r.Volume), uint64(r.Epoch))
	o.Newest = view
	if r.Err != nil || o.Opaque {
		return
	}
	switch c := cmd.(type) {
	case state.AcquireLease:
		o.leaseTaken(r)
		if c.Hidden {
			o.Rare("a purged branch leased")
		}
	case state.CompactSnapshots:
		if c.Rebased {
			o.Rare("a clone caught up with its origin")
		}
	case state.ChangeDevices:
		if c.Change == state.GiveUpDevice {
			o.Rare("a device given up")
		}
	case state.CloseEpoch:
		if c.Undecided == "" && !r.Repeat {
			o.Volume(c.Volume).decide(c.Epoch, c.Cut)
		}
	}
	_, live := cmd.(state.SealSegments)
	for _, e := range r.Events {
		o.noteEvent(view, e)
		switch e := e.(type) {
		case state.SegmentAllocated:
			o.checkPlaced(view, e.Segment)
		case state.SegmentSealed:
			o.noteSeal(view, e.Segment, live)
		}
	}
}

// leaseTaken records a new lease. If there is nothing to recover, the epoch starts after the last cut.
func (o *Oracle) leaseTaken(r *state.Result) {
	v := &r.Open.Volume
	if r.Repeat {
		return
	}
	if r.Open.Clean {
		o.Volume(v.ID).decide(r.Epoch, r.Open.LastSeq)
		return
	}
	if v.Undecided != "" || o.Volume(v.ID).recovering {
		o.Rare("a second recoverer")
	}
	o.Volume(v.ID).recovering = true
}
