package client

import (
	"context"
	"os"
	"sync/atomic"

	"strake/internal/errs"
	"strake/internal/layout"
)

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
func (j *Janitor) Follow(cell CellID, addresses string) {
	cfg := j.config()
	cfg.cell, cfg.Addresses = cell, addresses
	j.cfg.Store(&cfg)
}

// config returns the configuration that a job dials with.
func (j *Janitor) config() Config { return *j.cfg.Load() }

// configAs is config with an owner name, which operators see as the holder of the lease.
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
func (j *Janitor) RecoverVolume(ctx context.Context, id VolumeID, reason string) (cut Seq, sealed int, undecided string, err error) {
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
	cut, sealed, err = cell.volumes.Takeover.Recover(ctx, id)
	if kind := errs.KindOf(err); kind == errs.Undecided || kind == errs.Unavailable {
		return 0, 0, err.Error(), err
	}
	return cut, sealed, "", err
}

// CleanVolume cleans or flattens a volume that has no writer, in the background class. A
// client that opens the volume preempts it. Errors: ErrLeaseHeld (the volume has a
// writer), ErrLeaseLost or ErrStaleEpoch (preempted), ErrNotFound, ErrNoSpace.
func (j *Janitor) CleanVolume(ctx context.Context, id VolumeID, reason string) (moved, garbage uint64, err error) {
	cfg := j.configAs("cleaning")
	cfg.janitor = true
	cell, err := Dial(ctx, cfg)
	if err != nil {
		return 0, 0, err
	}
	defer cell.Close()
	j.config().withDefaults().Logger.Info("cleaning volume", "volume", id, "reason", reason)
	r, err := cell.volumes.Collect(ctx, id)
	return uint64(r.Moved), uint64(r.Garbage), err
}

// recoverApart recovers a volume under a session of its own.
func (c *Cell) recoverApart(ctx context.Context, id VolumeID) error {
	cfg := c.config()
	cfg.Owner = layout.RecoveryOwner(cfg.Owner)
	_, _, _, err := NewJanitor(cfg).RecoverVolume(ctx, id, "it is opened for reading")
	return err
}
