package repair

import (
	"context"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/meta/consensus"
	"strake/meta/fleet"
	"strake/meta/repair/reconcile"
	"strake/meta/state"
	"strake/proto/pb"
)

// errRecalled ends a rebuild that will be issued again, as urgent or to another target.
var errRecalled = errs.New(errs.Busy, "", "the segment has become urgent, or the target is down")

// Rebuilder carries out the planner's rebuild tasks. It is safe for concurrent use.
type Rebuilder struct {
	Store   *consensus.Store
	Alive   *fleet.Liveness
	Chunks  *fleet.Client
	Planner *Planner
	Orphans *Orphans      // knows older generations of lost shards
	Timeout time.Duration // timeout of an urgent rebuild; other rebuilds get more time
	Poll    time.Duration // how often a rebuild checks whether it is recalled

	Meter Meter
}

// Run rebuilds one shard, and counts it.
func (rb *Rebuilder) Run(ctx context.Context, t reconcile.Rebuild) error {
	began, length := rb.Store.Runtime.Now(), lengthOf(rb.Store.View(), t)
	rb.Meter.start(began)
	result, err := rb.steps(ctx, t).Run(t)
	rb.Meter.finish(t, length, result, err, rb.Store.Runtime.Now())
	if err != nil {
		return errs.Wrap(err, "rebuild shard %d/%d on device %d", t.Segment, t.Shard, t.Device)
	}
	rb.Store.Log.Info("shard rebuilt", "segment", t.Segment, "shard", t.Shard, "device", t.Device, "old", t.Old.Device,
		"bytes", result.GetWrittenBytes(), "dur", rb.Store.Runtime.Now().Sub(began))
	return nil
}

// lengthOf returns the length of a task's shard.
func lengthOf(view *state.View, t reconcile.Rebuild) uint64 {
	seg, ok := view.Segment(t.Segment)
	if !ok || seg.State != state.Finalized {
		return 0
	}
	return uint64(seg.Seal.Shards[t.Shard].Length)
}

// steps connects a Rebuild to the chunk servers and the planner.
func (rb *Rebuilder) steps(ctx context.Context, t reconcile.Rebuild) Rebuild {
	return Rebuild{
		View:    rb.Store.View,
		Up:      rb.Alive.Up,
		Propose: func(cmd state.Command) error { return rb.Store.Do(ctx, cmd) },
		Copies:  rb.Orphans.copies.of(t.Segment),
		Incomplete: func() {
			rb.Planner.With(func(p *reconcile.Planner, _ time.Duration) { p.Incomplete(t) })
		},
		Ask: func(id layout.ServerID, r *pb.RebuildShard) (*pb.RebuiltShard, error) {
			ctx, stop := rb.untilRecalled(ctx, t)
			defer stop()
			return rb.callRebuild(ctx, id, r)
		},
		Delete: func(id layout.ServerID, seg *state.Segment, shard layout.ShardIndex, at state.Placement) {
			old := []fleet.Shard{{Segment: seg, Index: shard, Server: id, Placement: at}}
			if failed := rb.Chunks.DeleteShards(ctx, rb.Store.View(), old); len(failed) > 0 {
				rb.Store.Log.Warn("old shard not deleted yet", "segment", seg.ID, "shard", shard, "device", at.Device, "err", failed[0].Err)
			}
		},
	}
}

// untilRecalled returns a context that ends with the cause errRecalled when the planner
// recalls the task. It covers only the chunk server's work, so a shard that has finished is still recorded.
func (rb *Rebuilder) untilRecalled(ctx context.Context, t reconcile.Rebuild) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	watcher := task.NewGroup(rb.Store.Runtime)
	watcher.Go(func() error {
		for !rb.Planner.Recall(rb.Store.View(), t) {
			if rb.Store.Runtime.Sleep(ctx, rb.Poll) != nil {
				return nil
			}
		}
		cancel(errRecalled)
		return nil
	})
	return ctx, func() { cancel(nil); _ = watcher.Wait() }
}

// callRebuild asks a chunk server to rebuild a shard.
func (rb *Rebuilder) callRebuild(ctx context.Context, id layout.ServerID, r *pb.RebuildShard) (*pb.RebuiltShard, error) {
	c, err := rb.Chunks.Chunk(rb.Store.View(), id)
	if err != nil {
		return nil, err
	}
	ctx, cancel := rb.Store.Runtime.WithTimeout(ctx, rb.timeout(r))
	defer cancel()
	reply, err := c.RebuildShards(ctx, &pb.RebuildShardsRequest{Shards: []*pb.RebuildShard{r}})
	if err != nil && context.Cause(ctx) == errRecalled {
		return nil, errRecalled
	}
	if err != nil {
		return nil, errs.Wrap(pb.FromStatus(err), "chunk server %d", id)
	}
	if len(reply.Results) != 1 {
		return nil, errs.New(errs.Unavailable, "", "chunk server %d returned %d results", id, len(reply.Results))
	}
	return reply.Results[0], nil
}

// slowestRebuilds is the minimum bandwidth, in bytes per second, that all non-urgent rebuilds together get
// on a device. It is half of the minimum that the scheduler grants while a latency target is active,
// because scrubs share that minimum and some sources are read more than others.
const slowestRebuilds = 2 << 20

// timeout returns how long a rebuild may take. For each of its slots, a device reads the old
// shard, writes the new one, reads it back, and is a source of several other rebuilds.
func (rb *Rebuilder) timeout(r *pb.RebuildShard) time.Duration {
	if r.GetUrgent() {
		return rb.Timeout
	}
	passes := uint64(reconcile.DefaultLimits().PerTarget) * uint64(3+max(reconcile.SourceFactor, r.GetTarget().GetGeometry().GetK()))
	return rb.Timeout + time.Duration(passes*r.GetTarget().GetLength()/slowestRebuilds)*time.Second
}
