package janitor

import (
	"cmp"
	"context"
	"log/slog"
	"os"
	"sync/atomic"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/layout"
)

// Janitor runs jobs on behalf of a chunk server. Each job uses its own session, so no lease outlives
// the job. It is safe for concurrent use.
type Janitor struct {
	log *slog.Logger
	cfg atomic.Pointer[client.Config]
}

// New returns a Janitor that connects on first use.
func New(cfg client.Config) *Janitor {
	j := &Janitor{log: cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))}
	j.cfg.Store(&cfg)
	return j
}

// Follow sets the cell's ID and its current metadata server addresses.
func (j *Janitor) Follow(cell layout.CellID, addresses string) {
	cfg := j.config()
	cfg.Internal.Cell, cfg.Addresses = cell, addresses
	j.cfg.Store(&cfg)
}

// config returns the configuration that a job dials with.
func (j *Janitor) config() client.Config { return *j.cfg.Load() }

// configAs is config with an owner name, which operators see as the holder of the lease.
func (j *Janitor) configAs(job string) client.Config {
	cfg := j.config()
	cfg.Owner = cmp.Or(cfg.Owner, ownerOf(job))
	return cfg
}

// ownerOf returns the owner name of a job on this machine.
func ownerOf(job string) string {
	host, _ := os.Hostname()
	return layout.JobOwner(job, host)
}

// Dial opens a session for a job.
func (j *Janitor) Dial(ctx context.Context, job string) (*client.Cell, error) {
	return client.Dial(ctx, j.configAs(job))
}

// RecoverVolume recovers a volume and seals the segments that its writer left open. If
// recovery is blocked, undecided says why and the error is ErrUndecided or
// ErrUnavailable. It returns ErrLeaseHeld if the volume has a live writer.
func (j *Janitor) RecoverVolume(ctx context.Context, id layout.VolumeID, reason string) (cut layout.Seq, sealed int, undecided string, err error) {
	cfg := j.configAs("recovery")
	if !layout.IsRecovery(cfg.Owner) { // commands wait for a recovery, and writers can resume after it
		cfg.Owner = layout.RecoveryOwner(cfg.Owner)
	}
	cell, err := client.Dial(ctx, cfg)
	if err != nil {
		return 0, 0, "", err
	}
	defer cell.Close()
	cut, sealed, err = cell.Internal().Recover(ctx, id, reason)
	if kind := errs.KindOf(err); kind == errs.Undecided || kind == errs.Unavailable {
		return 0, 0, err.Error(), err
	}
	return cut, sealed, "", err
}

// CleanVolume cleans or flattens a volume that has no writer, in the background class. A
// client that opens the volume preempts it. Errors: ErrLeaseHeld (the volume has a
// writer), ErrLeaseLost or ErrStaleEpoch (preempted), ErrNotFound, ErrNoSpace.
func (j *Janitor) CleanVolume(ctx context.Context, id layout.VolumeID, reason string) (moved, garbage uint64, err error) {
	cfg := j.configAs("cleaning")
	cfg.Internal.Janitor = true
	cell, err := client.Dial(ctx, cfg)
	if err != nil {
		return 0, 0, err
	}
	defer cell.Close()
	j.log.Info("cleaning volume", "volume", id, "reason", reason)
	return cell.Internal().Collect(ctx, id)
}

// DigestTag computes and records the content digest of a tag.
func (j *Janitor) DigestTag(ctx context.Context, id layout.SnapshotID) error {
	cell, err := client.Dial(ctx, j.config())
	if err != nil {
		return err
	}
	defer cell.Close()
	return cell.Internal().DigestTag(ctx, id)
}
