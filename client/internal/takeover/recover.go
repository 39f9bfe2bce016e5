package takeover

import (
	"context"
	"slices"
	"strings"
	"time"

	"strake/client/internal/session"
	"strake/client/internal/takeover/recovery"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/pb"
)

// decideRetry is the backoff with which a recovery queries the shards again when their answers are inconclusive.
var decideRetry = task.Backoff{First: 250 * time.Millisecond, Tries: 4}

// recoverer is one recovery of one volume.
type recoverer struct {
	*Manager
	rt       task.Runtime
	lease    session.Lease
	name     string
	in       recovery.Input     // Segments has the answers to the last fence
	unsealed []*session.Segment // data segments
	volume   *pb.Volume
	absent   map[layout.SegmentID]int // how many shards of each segment the last fence did not find
}

func (m *Manager) newRecovery(l session.Lease, granted *pb.AcquireLeaseReply) *recoverer {
	r := &recoverer{Manager: m, rt: m.Session.RT, lease: l, name: granted.Open.Volume.Name, volume: granted.Open.Volume}
	// The view lists neither the segments that the newest root covers nor those of ancestors.
	r.in.Covers = layout.Seq(granted.Open.GetRoot().GetCovers())
	for _, a := range granted.Open.Ancestors {
		r.in.Covers = max(r.in.Covers, layout.Seq(a.Limit))
	}
	r.in.LastCut = max(layout.Seq(granted.LastSeq), r.in.Covers)
	for _, p := range granted.Open.Segments {
		switch s := session.SegmentFromPB(p); {
		case s.IsMap:
		case !s.Sealed:
			r.unsealed = append(r.unsealed, s)
		default:
			r.in.Sealed = append(r.in.Sealed, recovery.Sealed{First: layout.Seq(p.Seal.FirstSeq), Last: s.Last, Count: p.Seal.Count})
		}
	}
	return r
}

// run ends the epochs of older writers and returns the log's last seq.
func (r *recoverer) run(ctx context.Context) (layout.Seq, error) {
	defer r.Session.BeginWait("recover "+r.name, "querying the servers that hold its unsealed segments")()
	plan, err := r.decide(ctx)
	if err == nil {
		err = r.apply(ctx, plan)
	}
	return plan.Cut, errs.Wrap(err, "recover")
}

// decide fences the shards until their answers allow a decision. If they do not, it records
// why for the operator.
func (r *recoverer) decide(ctx context.Context) (plan recovery.Plan, err error) {
	var undecided bool
	err = decideRetry.Retry(ctx, r.rt, func() (_ bool, err error) {
		if undecided, err = false, r.fence(ctx); err != nil {
			return false, err
		}
		if err = r.allowForRestore(ctx); err != nil {
			return false, err
		}
		plan, err = recovery.Decide(r.in)
		if r.Decided != nil {
			r.Decided(r.lease, &r.in, &plan, err)
		}
		kind := errs.KindOf(err)
		if kind == errs.Corrupt { // the answers contradict each other, so a retry cannot help
			r.recordBlocked(ctx, err.Error())
		}
		undecided = kind == errs.Unavailable || kind == errs.Undecided
		return undecided, err
	})
	if undecided {
		r.recordBlocked(ctx, describeBlockers(plan.Blocked))
	}
	return plan, err
}

// describeBlockers names the first few shards that block a recovery, and the blockers' servers that did not answer.
func describeBlockers(blockers []recovery.Blocker) string {
	const most = 8
	var reasons []string
	var silent []layout.ServerID
	for _, b := range blockers {
		if len(reasons) < most {
			reasons = append(reasons, b.String())
		}
		if b.Silent && len(silent) < most && !slices.Contains(silent, b.Server) {
			silent = append(silent, b.Server)
		}
	}
	slices.Sort(silent)
	return layout.BlockedBySilence(silent, strings.Join(reasons, "; "))
}

// apply copies the tail, then records the cut and a seal for every unsealed segment in one
// command.
//
// If the operator accepted loss, the tail need not be copied when there are too few servers
// to copy it to. The seals then keep it in place, and the shards that lack it are rebuilt
// when their servers are back.
func (r *recoverer) apply(ctx context.Context, plan recovery.Plan) error {
	copies, err := r.copyTail(ctx, plan)
	tooFewServers := errs.KindOf(err) == errs.Frozen
	switch {
	case err == nil:
	case tooFewServers && r.in.Accept != nil:
		plan.Seals = plan.InPlace
	default:
		r.dropCopies(ctx, copies)
		err = errs.Wrap(err, "copy the log's tail")
		if tooFewServers {
			r.recordBlocked(ctx, err.Error())
		}
		return err
	}
	request := &pb.CloseEpochRequest{Cut: uint64(plan.Cut)}
	for _, s := range plan.Seals {
		request.Seals = append(request.Seals, session.SealToPB(s))
	}
	if r.in.Accept != nil {
		request.AcceptLoss, request.AcceptAfter = true, uint64(*r.in.Accept)
	}
	if err := r.closeEpoch(ctx, request); err != nil {
		return errs.Wrap(err, "close the epoch") // the command may have been applied, so the copy stays
	}
	if len(copies) == 0 {
		return nil
	}
	return errs.Wrap(r.lease.Seal(ctx, copies...), "seal the tail's copy")
}

// recordBlocked records what blocks the recovery, as a best effort.
func (r *recoverer) recordBlocked(ctx context.Context, why string) {
	ctx, cancel := r.rt.WithTimeout(context.WithoutCancel(ctx), session.CleanupTimeout)
	defer cancel()
	_ = r.closeEpoch(ctx, &pb.CloseEpochRequest{Undecided: why})
}

// closeEpoch records the decision, or why no decision was possible.
func (r *recoverer) closeEpoch(ctx context.Context, request *pb.CloseEpochRequest) error {
	request.Command, request.Volume, request.Epoch = r.Session.NewCommand(), uint64(r.lease.Volume), uint64(r.lease.Epoch)
	_, err := session.Do(ctx, r.Session.Meta, pb.MetaClient.CloseEpoch, request)
	return err
}
