package client

import (
	"context"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"strake/client/internal/recovery"
	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

const (
	// decideTries is how often the shards are asked before a recovery gives up.
	decideTries = 4
	// decidePause is the wait before the second try; it doubles.
	decidePause = 250 * time.Millisecond
	// blockedTimeout bounds the call that records what blocks a recovery.
	blockedTimeout = 2 * time.Second
)

// recover ends the epochs of older writers (docs/architecture.md#recovery): fence, decide, copy the
// tail, and record the cut with a seal for every unsealed segment in one entry.
// It gives the log's last seq.
func (l lease) recover(ctx context.Context, granted *pb.AcquireLeaseReply) (layout.Seq, error) {
	in, unsealed := recoveryInput(granted)
	plan, err := l.decide(ctx, &in, unsealed)
	if err != nil {
		return 0, err
	}
	return plan.Cut, l.carryOut(ctx, plan, in, unsealed, nil)
}

// recoveryInput sorts a volume's segments: what is sealed, and what must be asked.
func recoveryInput(granted *pb.AcquireLeaseReply) (in recovery.Input, unsealed []*session.Segment) {
	// Segments that the newest root covers are not listed, nor are an origin's here.
	in.Covers = layout.Seq(granted.Open.GetRoot().GetCovers())
	for _, a := range granted.Open.Ancestors {
		in.Covers = max(in.Covers, layout.Seq(a.Limit))
	}
	in.LastCut = max(layout.Seq(granted.LastSeq), in.Covers)
	for _, p := range granted.Open.Segments {
		s := session.SegmentFromPB(p)
		switch {
		case s.IsMap:
		case !s.Sealed:
			unsealed = append(unsealed, s)
		default:
			in.Sealed = append(in.Sealed, recovery.Sealed{First: layout.Seq(p.Seal.FirstSeq), Last: s.Last, Count: p.Seal.Count})
		}
	}
	return in, unsealed
}

// carryOut does what the plan for an input says. accepted is the seq after which people
// accepted loss, nil when nothing is given up. Then the tail need not be copied when
// there are too few servers to copy it to: the seals hold it where it is, and the shards
// that lack it are made again when their servers are back.
func (l lease) carryOut(ctx context.Context, plan recovery.Plan, in recovery.Input, unsealed []*session.Segment, accepted *layout.Seq) error {
	copies, err := l.copyTail(ctx, plan, unsealed, in.SilentServers())
	switch {
	case err == nil:
	case accepted != nil && errs.KindOf(err) == errs.Frozen:
		plan.Seals = plan.InPlace
	default:
		l.dropCopies(ctx, copies)
		err = errs.Wrap(err, "copy the log's tail")
		if errs.KindOf(err) == errs.Frozen { // no further try helps until servers are back
			l.recordBlocked(ctx, err.Error())
		}
		return err
	}
	request := l.closing(plan)
	if accepted != nil {
		request.AcceptLoss, request.AcceptAfter = true, uint64(*accepted)
	}
	if err := l.closeEpoch(ctx, request); err != nil {
		return errs.Wrap(err, "close the epoch") // it may be closed all the same: the copy stays
	}
	if len(copies) == 0 {
		return nil
	}
	return errs.Wrap(l.Seal(ctx, copies...), "seal the tail's copy")
}

// decide fences and asks until the answers allow a decision; the last answers stand
// in the input. What blocks it is recorded for people to see.
func (l lease) decide(ctx context.Context, in *recovery.Input, unsealed []*session.Segment) (recovery.Plan, error) {
	wait := decidePause
	for try := 1; ; try++ {
		var err error
		if in.Segments, err = l.fence(ctx, *in, unsealed); err != nil {
			return recovery.Plan{}, err
		}
		plan, err := recovery.Decide(*in)
		kind := errs.KindOf(err)
		if kind == errs.Corrupt { // the answers contradict each other, and will again
			l.recordBlocked(ctx, err.Error())
		}
		if kind != errs.Unavailable && kind != errs.Undecided {
			return plan, err
		}
		if try == decideTries || ctx.Err() != nil {
			l.recordBlocked(ctx, blockedText(plan.Blocked))
			return plan, err
		}
		pause(ctx, wait)
		wait *= 2
	}
}

// recordBlocked has people see what blocks a recovery, at its best.
func (l lease) recordBlocked(ctx context.Context, why string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), blockedTimeout)
	defer cancel()
	request := l.closing(recovery.Plan{})
	request.Undecided = why
	_ = l.closeEpoch(ctx, request)
}

func blockedText(list []recovery.Blocker) string {
	var text []string
	for _, b := range list[:min(len(list), 8)] {
		text = append(text, b.String())
	}
	return strings.Join(text, "; ")
}

// closing is the command that records a decision.
func (l lease) closing(plan recovery.Plan) *pb.CloseEpochRequest {
	request := &pb.CloseEpochRequest{Command: newCommand(), Volume: uint64(l.Volume), Epoch: uint64(l.Epoch), Cut: uint64(plan.Cut)}
	for _, s := range plan.Seals {
		request.Seals = append(request.Seals, session.SealToPB(s))
	}
	return request
}

// closeEpoch records the decision, or why there is none.
func (l lease) closeEpoch(ctx context.Context, request *pb.CloseEpochRequest) error {
	return l.cell.session.Meta.Do(ctx, func(ctx context.Context, m pb.MetaClient) error {
		_, err := m.CloseEpoch(ctx, request)
		return err
	})
}

// Janitor recovers and cleans volumes that have no writer, on behalf of a chunk server.
// Each job uses its own session, so no lease outlives the job. It is safe for concurrent
// use.
//
// Deprecated: It exists for strake's chunk servers. Applications should use
// [Cell.RecoverVolume] and [Volume.Clean].
type Janitor struct{ cfg atomic.Pointer[Config] }

// NewJanitor returns a Janitor that connects on first use.
//
// Deprecated: See [Janitor].
func NewJanitor(cfg Config) *Janitor {
	j := &Janitor{}
	j.cfg.Store(&cfg)
	return j
}

// Follow sets the cell's ID and its current metadata server addresses.
func (j *Janitor) Follow(cell layout.CellID, addresses string) {
	cfg := j.config()
	cfg.cell, cfg.Addresses = cell, addresses
	j.cfg.Store(&cfg)
}

// config is what a job dials with.
func (j *Janitor) config() Config { return *j.cfg.Load() }

// configAs is config for a job that takes a lease, whose holder people are told of.
func (j *Janitor) configAs(job string) Config {
	cfg := j.config()
	if cfg.Owner == "" {
		host, _ := os.Hostname()
		cfg.Owner = layout.JobOwner(job, host)
	}
	return cfg
}

// Close closes the Janitor.
func (j *Janitor) Close() error { return nil }

// RecoverVolume recovers a volume and seals the segments that its writer left open. If
// recovery is blocked, undecided says why and the error is ErrUndecided or
// ErrUnavailable. It returns ErrLeaseHeld if the volume has a live writer.
func (j *Janitor) RecoverVolume(ctx context.Context, id layout.VolumeID, reason string) (cut layout.Seq, sealed int, undecided string, err error) {
	cfg := j.configAs("recovery")
	if !layout.IsRecovery(cfg.Owner) { // commands wait for a recovery, and writers can resume after it
		cfg.Owner = layout.RecoveryOwner(cfg.Owner)
	}
	cell, err := Dial(ctx, cfg)
	if err != nil {
		return 0, 0, "", err
	}
	defer cell.Close()
	j.config().withDefaults().Logger.Info("recovering volume", "volume", id, "reason", reason)
	r, err := cell.recoverVolume(ctx, id)
	if kind := errs.KindOf(err); kind == errs.Undecided || kind == errs.Unavailable {
		return 0, 0, err.Error(), err
	}
	return r.cut, r.sealed, "", err
}

type recovered struct {
	cut    layout.Seq
	sealed int
}

// recoverVolume takes the lease, recovers, and gives the lease back.
func (c *Cell) recoverVolume(ctx context.Context, id layout.VolumeID) (recovered, error) {
	l, granted, last, err := c.takeOver(ctx, &pb.AcquireLeaseRequest{Volume: uint64(id)})
	if err != nil {
		return recovered{}, err
	}
	r := recovered{cut: last}
	for _, s := range granted.Open.Segments {
		if s.Seal != nil {
			r.sealed++
		}
	}
	return r, errs.Wrap(l.Release(ctx, last), "release the lease")
}
