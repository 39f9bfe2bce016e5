package takeover

import (
	"context"

	"strake/client/internal/salvage"
	"strake/client/internal/takeover/recovery"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/pb"
)

// Loss says what a manual recovery may discard.
type Loss struct {
	After  layout.Seq // unrecoverable writes after this seq may be discarded
	Commit bool       // apply the loss; otherwise only report it
	// Below reads which segments and seqs make up the log before its unsealed segments.
	Below func(ctx context.Context, covers layout.Seq, view *pb.OpenVolumeReply) (recovery.Below, error)
}

// Outcome is the result of a manual recovery.
type Outcome struct {
	Plan    recovery.Plan
	Blocked string // why a recovery without loss is impossible, or empty
	Done    bool   // the plan has been applied
}

// RecoverManually recovers a volume for an operator. If that is impossible without loss and
// loss is not nil, it cuts the log after the last recoverable write. It keeps the lease unless Outcome.Done
// is set, so the caller must end the session afterwards.
func (m *Manager) RecoverManually(ctx context.Context, n layout.VolumeName, loss *Loss) (out Outcome, err error) {
	l, granted, err := m.leaseAfterRecovery(ctx, &pb.AcquireLeaseRequest{Tenant: n.Tenant, Name: n.Volume})
	if err != nil {
		return out, err
	}
	if last := layout.Seq(granted.LastSeq); granted.Clean {
		return Outcome{Plan: recovery.Plan{Cut: last}, Done: true}, l.Release(ctx, last)
	}
	r := m.newRecovery(l, granted)
	plan, err := r.decide(ctx)
	if kind := errs.KindOf(err); loss != nil && (kind == errs.Undecided || kind == errs.Unavailable || kind == errs.Corrupt) && !task.Expired(ctx, r.rt) {
		out.Blocked = err.Error()
		plan, err = r.decideWithLoss(ctx, loss, granted.Open)
		err = explainRefusal(err, n, granted)
	}
	if err != nil {
		return out, err
	}
	out.Plan = plan
	if r.in.Accept != nil && !loss.Commit {
		return out, nil
	}
	if err := r.apply(ctx, plan); err != nil {
		return out, err
	}
	out.Done = true
	return out, errs.Wrap(l.Release(ctx, plan.Cut), "release the lease")
}

// decideWithLoss decides again from the latest fence replies, now with loss accepted. If a stripe may exist
// that no shard listed, it first reads the earlier log, none of which may be lost.
func (r *recoverer) decideWithLoss(ctx context.Context, loss *Loss, view *pb.OpenVolumeReply) (_ recovery.Plan, err error) {
	r.in.Flushed = 0 // the loss may also include seqs that a metadata backup recorded
	r.in.Accept = &loss.After
	if r.in.Blind() {
		if r.in.Below, err = loss.Below(ctx, r.in.Covers, view); salvage.BeyondParity(err) {
			err = errs.As(err, errs.Undecided, "an earlier part of the log is also unreachable")
		}
		if err != nil {
			return recovery.Plan{}, err
		}
	}
	return recovery.Decide(r.in)
}

// explainRefusal adds what the operator can do about a loss that was refused.
func explainRefusal(err error, n layout.VolumeName, granted *pb.AcquireLeaseReply) error {
	if errs.KindOf(err) == errs.Undecided {
		err = errs.As(err, errs.Undecided, "this loss cannot be accepted").(*errs.Error).
			WithHint("bring the named servers back, or copy the readable data with `strake volume export %s FILE --salvage`", n)
	}
	snapshot := granted.Open.GetVolume().GetFrozenSeq()
	if err == nil || snapshot == 0 || snapshot < granted.LastSeq {
		return err
	}
	return errs.As(err, errs.KindOf(err), "its newest snapshot includes every write up to seq %d", snapshot).(*errs.Error).
		WithHint("bring the servers back, or remove the volume's snapshots first and lose their data")
}
