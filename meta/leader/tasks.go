package leader

import (
	"context"
	"slices"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/peers"
	"strake/meta/repair/reconcile"
	"strake/meta/state"
	"strake/proto/pb"
)

// cleanTimeout limits the garbage collection of one volume; the next task continues it.
const cleanTimeout = time.Hour

// runTask carries out a task and reports its end to the planner. It is the one place that logs a
// task's error.
func (l *Leader) runTask(ctx context.Context, t reconcile.Task) {
	name, err := l.execute(ctx, t)
	switch {
	case err == nil || ctx.Err() != nil:
	case errs.KindOf(err) == errs.Busy:
		l.log.Info("task deferred", "task", name, "reason", err)
	default:
		l.log.Warn("task failed", "task", name, "err", err)
	}
	l.Planner.Done(t, err == nil)
	if err == nil {
		l.Wake()
	}
}

// execute dispatches a task, and returns its name for the log.
func (l *Leader) execute(ctx context.Context, t reconcile.Task) (name string, err error) {
	switch t := t.(type) {
	case reconcile.MarkServer:
		return "mark server", l.Store.Do(ctx, state.SetServerState{Server: t.Server, Up: t.Up, Registered: t.Registered})
	case reconcile.ExpireSession:
		return "expire session", l.Store.Do(ctx, state.ExpireSession{Session: t.Session})
	case reconcile.GiveBack:
		return "give back", l.Allocator.DropAbandoned(ctx, t.Segment)
	case reconcile.Recover:
		return "recover", l.recover(ctx, t)
	case reconcile.Delete:
		return "delete", l.freeing(t.Segment, l.Space.Deleted, func() error { return l.Shards.Delete(ctx, t) })
	case reconcile.Finalize:
		return "finalize", l.freeing(t.Segment, l.Space.Finalized, func() error { return l.Shards.Finalize(ctx, t) })
	case reconcile.GiveUp:
		return "give up", l.Store.Do(ctx, state.ChangeDevices{Devices: []layout.DeviceID{t.Device}, Change: state.GiveUpDevice, Registered: t.Registered})
	case reconcile.Rebuild:
		return "rebuild", l.Rebuilder.Run(ctx, t)
	case reconcile.EndRebalance:
		return "end rebalance", l.Store.Do(ctx, state.Rebalance{Began: t.Began, Why: t.Why})
	case reconcile.Digest:
		return "digest tag", l.digest(ctx, t)
	case reconcile.Clean:
		return "clean volume", l.clean(ctx, t)
	case reconcile.Flatten:
		return "flatten volume", l.Store.Do(ctx, state.FlattenVolume{Volume: state.VolumeRef{ID: t.Volume}})
	case reconcile.Free:
		return "free segments", l.Store.Do(ctx, state.FreeSegments{Volume: t.Volume})
	case reconcile.Purge:
		return "purge", l.Store.Do(ctx, state.PurgeVolume{Volume: t.Volume})
	}
	return "unknown", errs.New(errs.Internal, "", "unknown task %T", t)
}

// freeing runs a task that frees some of a segment's space, and then passes the segment's earlier record to
// freed.
func (l *Leader) freeing(id layout.SegmentID, freed func(*state.Segment), run func() error) error {
	seg, ok := l.Store.View().Segment(id)
	err := run()
	if ok && err == nil {
		freed(&seg)
	}
	return err
}

// recover has a chunk server recover a volume, and waits.
func (l *Leader) recover(ctx context.Context, t reconcile.Recover) error {
	c, err := l.Chunks.Chunk(l.Store.View(), t.Server)
	if err != nil {
		return err
	}
	ctx, cancel := l.rt.WithTimeout(ctx, l.Timing.RecoverCall)
	defer cancel()
	r, err := c.RecoverVolume(ctx, &pb.RecoverVolumeRequest{Volume: uint64(t.Volume), Reason: t.Reason})
	if err != nil {
		return errs.Wrap(pb.FromStatus(err), "recover volume %d through chunk server %d", t.Volume, t.Server)
	}
	if r.GetUndecided() != "" {
		return errs.New(errs.Undecided, "", "recover volume %d: %s", t.Volume, r.GetUndecided())
	}
	l.log.Info("volume recovered", "volume", t.Volume, "seq", r.GetCut(), "server", t.Server)
	return nil
}

// slowestDigest is the minimum rate, in bytes per second, at which a janitor is expected to
// read a tag in the background class.
const slowestDigest = 8 << 20

// digestTimeout bounds the computation of the digest of a tag of the given size. It grows
// with the size, because a retry starts from the beginning.
func digestTimeout(size uint64) time.Duration {
	const longest = 365 * 24 * 3600 // seconds; keeps the duration from overflowing
	return time.Hour + time.Duration(min(size/slowestDigest, longest))*time.Second
}

// listLeaves has a tag's digest computed once more, for the sake of its leaves. Each attempt uses another chunk server.
func (l *Leader) listLeaves(ctx context.Context, listing peers.Listing) {
	servers := slices.DeleteFunc(slices.Clone(l.Store.View().Servers()), func(srv state.Server) bool { return !l.TakesWork(&srv) })
	if len(servers) == 0 {
		l.Leaves.Ended(listing.Tag, errs.New(errs.Unavailable, "", "no chunk server is up"))
		return
	}
	server := servers[(uint64(listing.Tag)+uint64(listing.Failures))%uint64(len(servers))]
	if err := l.digest(ctx, reconcile.Digest{Snapshot: listing.Tag, Server: server.ID}); err != nil && ctx.Err() == nil {
		l.log.Warn("task failed", "task", "list leaves", "err", err)
	}
}

// digest has a chunk server compute a tag's digest, and waits.
func (l *Leader) digest(ctx context.Context, t reconcile.Digest) (err error) {
	defer func() { l.Leaves.Ended(t.Snapshot, err) }()
	c, err := l.Chunks.Chunk(l.Store.View(), t.Server)
	if err != nil {
		return err
	}
	tag, _ := l.Store.View().SnapshotByID(t.Snapshot)
	ctx, cancel := l.rt.WithTimeout(ctx, digestTimeout(tag.SizeBytes))
	defer cancel()
	_, err = c.DigestTag(ctx, &pb.DigestTagRequest{Snapshot: uint64(t.Snapshot)})
	return errs.Wrap(pb.FromStatus(err), "compute the digest of tag %d through chunk server %d", t.Snapshot, t.Server)
}

// clean has a chunk server collect a volume's garbage, and waits. A writer that opened the volume
// meanwhile collects it instead.
func (l *Leader) clean(ctx context.Context, t reconcile.Clean) error {
	c, err := l.Chunks.Chunk(l.Store.View(), t.Server)
	if err != nil {
		return err
	}
	ctx, cancel := l.rt.WithTimeout(ctx, cleanTimeout)
	defer cancel()
	r, err := c.CleanVolume(ctx, &pb.CleanVolumeRequest{Volume: uint64(t.Volume), Reason: t.Reason})
	err = pb.FromStatus(err)
	switch errs.KindOf(err) {
	case errs.LeaseHeld, errs.LeaseLost, errs.StaleEpoch, errs.NotFound:
		return errs.New(errs.Busy, "", "volume %d was opened: %v", t.Volume, err)
	case errs.OK:
		l.Relocated.Add(r.GetMovedBytes())
		l.log.Info("volume cleaned", "volume", t.Volume, "moved", r.GetMovedBytes(), "garbage", r.GetGarbageBytes(), "server", t.Server)
	}
	return errs.Wrap(err, "clean volume %d through chunk server %d", t.Volume, t.Server)
}
