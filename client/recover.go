package client

import (
	"context"

	"strake/client/internal/takeover"
	"strake/internal/errs"
	"strake/internal/layout"
)

// RecoverOptions sets how much data loss a manual recovery may accept.
type RecoverOptions struct {
	// AcceptLoss allows discarding unrecoverable writes after seq LossAfter.
	AcceptLoss bool
	LossAfter  uint64
	// Commit applies the loss. Without it, the loss is only reported.
	Commit bool
}

// Recovered is the result of a manual recovery.
type Recovered struct {
	Volume string `json:"volume"`
	// Cut is the last seq that is kept. Data up to it is readable unless Lost says otherwise.
	Cut uint64 `json:"cut"`
	// Blocked says why recovery without loss is impossible, or is empty.
	Blocked string `json:"blocked,omitempty"`
	// LostStripes and LostBytes count what some server still had above the cut. Any data that no responding server has
	// seen is lost as well.
	LostStripes uint64 `json:"lost_stripes"`
	LostBytes   uint64 `json:"lost_bytes"`
	LastLost    uint64 `json:"last_lost_seq,omitempty"`
	// Lost and LostHint are as in VolumeInfo. Recovery cannot restore lost sealed segments.
	Lost     string `json:"lost,omitempty"`
	LostHint string `json:"lost_hint,omitempty"`
	// Done reports that the result has been recorded permanently.
	Done bool `json:"done"`
}

// RecoverVolume recovers a volume whose writer is gone, as Open does. If too many shards
// are unreachable and AcceptLoss is set, it truncates the log after the last recoverable
// write, and the cell records who accepted the loss. It waits for a chunk server that is
// already recovering the volume.
//
// Errors: ErrLeaseHeld if the volume has a writer; ErrUndecided or ErrUnavailable,
// naming the servers that must come back (even with AcceptLoss, if data committed by an
// earlier recovery is unreachable); ErrInvalidArgument if the loss would exceed what was
// accepted; ErrUnavailable if the log is intact but sealed segments are lost.
func (c *Cell) RecoverVolume(ctx context.Context, name string, o RecoverOptions) (Recovered, error) {
	op := "recover volume " + name
	n, err := c.session.ParseVolume(op, name)
	if err != nil {
		return Recovered{}, err
	}
	own, err := Dial(ctx, c.config()) // a separate session, so that closing it releases the lease
	if err != nil {
		return Recovered{}, err
	}
	defer own.Close()
	var loss *takeover.Loss
	if o.AcceptLoss {
		loss = &takeover.Loss{After: layout.Seq(o.LossAfter), Commit: o.Commit, Below: own.volumes.Below}
	}
	out, err := own.volumes.Takeover.RecoverManually(ctx, n, loss)
	lost := out.Plan.Lost
	r := Recovered{Volume: n.String(), Cut: uint64(out.Plan.Cut), Blocked: out.Blocked, Done: out.Done,
		LostStripes: lost.Stripes, LostBytes: lost.Blocks * layout.BlockSize, LastLost: uint64(lost.Last)}
	if err != nil {
		return r, errs.Wrap(err, "%s", op)
	}
	v, err := c.Volume(ctx, name)
	r.Lost, r.LostHint = v.Lost, v.LostHint
	if r.Lost != "" && r.Blocked == "" {
		return r, errs.New(errs.Unavailable, op, "its log is intact up to seq %d, but %s, which recovery cannot repair", r.Cut, r.Lost).WithHint("%s", r.LostHint)
	}
	return r, errs.Wrap(err, "%s", op)
}

// recoverApart recovers a volume under a session of its own.
func (c *Cell) recoverApart(ctx context.Context, id VolumeID) error {
	cfg := c.config()
	cfg.Owner = layout.RecoveryOwner(cfg.Owner)
	cell, err := Dial(ctx, cfg)
	if err != nil {
		return err
	}
	defer cell.Close()
	_, _, err = cell.Internal().Recover(ctx, id, "it is opened for reading")
	return err
}
