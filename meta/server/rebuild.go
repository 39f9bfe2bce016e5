package server

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/reconcile"
	"strake/meta/state"
	"strake/proto/pb"
)

// errRecalled ends a rebuild that is handed out again: as an urgent one, or to another target.
var errRecalled = errs.New(errs.Busy, "", "the segment has become urgent, or the target is down")

// rebuild has a server make one shard again, and counts it.
func (s *Server) rebuild(ctx context.Context, t reconcile.Rebuild) error {
	began, length := time.Now(), lengthOf(s.machine.View(), t)
	s.made.start(began)
	result, err := s.remake(ctx, t).Run(t)
	s.made.note(t, length, result, err, time.Now())
	if err != nil {
		return errs.Wrap(err, "rebuild shard %d/%d on device %d", t.Segment, t.Shard, t.Device)
	}
	s.log.Info("shard rebuilt", "segment", t.Segment, "shard", t.Shard, "device", t.Device, "old", t.Old.Device,
		"bytes", result.GetWrittenBytes(), "dur", time.Since(began))
	return nil
}

// lengthOf is what a task's shard counts for among the bytes that are left.
func lengthOf(view *state.View, t reconcile.Rebuild) uint64 {
	seg, ok := view.Segment(t.Segment)
	if !ok || seg.State != state.Finalized {
		return 0
	}
	return uint64(seg.Seal.Shards[t.Shard].Length)
}

// remake is how this server makes a shard again.
func (s *Server) remake(ctx context.Context, t reconcile.Rebuild) Remake {
	return Remake{
		View:    s.machine.View,
		Up:      s.alive.up,
		Propose: func(cmd state.Command) error { return s.do(ctx, cmd) },
		Copies:  s.copies.of(t.Segment),
		Incomplete: func() {
			s.control.with(func(p *reconcile.Planner, _ time.Duration) { p.Incomplete(t) })
		},
		Ask: func(id serverID, r *pb.RebuildShard) (*pb.RebuiltShard, error) {
			ctx, stop := s.untilRecalled(ctx, t)
			defer stop()
			return s.callRebuild(ctx, id, r)
		},
		Delete: func(id serverID, seg *state.Segment, shard layout.ShardIndex, at state.Placement) {
			old := map[serverID][]placed{id: {{segment: seg, shard: shard, server: id, place: at}}}
			if failed := s.deleteShards(ctx, s.machine.View(), old); len(failed) > 0 {
				s.log.Warn("old shard not deleted yet", "segment", seg.ID, "shard", shard, "device", at.Device, "err", failed[0].err)
			}
		},
	}
}

// untilRecalled gives a context that ends, with the cause errRecalled, when the planner
// recalls a task. It is for the chunk server's work alone: a shard that was made is recorded.
func (s *Server) untilRecalled(ctx context.Context, t reconcile.Rebuild) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var watch sync.WaitGroup
	watch.Go(func() {
		for !s.control.recall(s.machine.View(), t) {
			select {
			case <-ctx.Done():
				return
			case <-time.After(s.opts.Timing.Control):
			}
		}
		cancel(errRecalled)
	})
	return ctx, func() { cancel(nil); watch.Wait() }
}

// callRebuild asks a chunk server to make a shard.
func (s *Server) callRebuild(ctx context.Context, id serverID, r *pb.RebuildShard) (*pb.RebuiltShard, error) {
	c, err := s.chunk(s.machine.View(), id)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, s.opts.Timing.rebuildCall(r))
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

const (
	// rateWindow is over how long the speed of rebuilds is taken.
	rateWindow = 20 * time.Second
	// spellGap is for how long no task runs before the next begins another spell of work.
	spellGap = 3 * time.Second
)

// made counts what was made again since this server leads.
type made struct {
	mu                        sync.Mutex // guards all below
	rebuilt, repaired, failed uint64     // shards
	bytes                     uint64
	moved, movedBytes         uint64 // by rebalances
	lastErr                   string

	// The speed counts shards by their length, as what is left does: a repair writes little.
	running          int       // tasks
	ended            time.Time // when the last one did
	spell            uint64    // bytes in this spell of work
	begun            time.Time // of the window under way
	window, previous uint64    // bytes in it and in the one before
}

func (m *made) begin() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rebuilt, m.repaired, m.failed, m.bytes, m.moved, m.movedBytes, m.lastErr, m.window, m.previous = 0, 0, 0, 0, 0, 0, "", 0, 0
	m.ended = time.Time{}
}

// start counts a task until note. The idle time before a spell is no part of its speed.
func (m *made) start(now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.running == 0 && now.Sub(m.ended) > spellGap {
		m.begun, m.window, m.previous, m.spell = now, 0, 0, 0
	}
	m.running++
}

func (m *made) note(t reconcile.Rebuild, length uint64, r *pb.RebuiltShard, err error, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.turn(now)
	m.running, m.ended = m.running-1, now
	switch {
	case err == errRecalled: // no failure
	case err != nil:
		m.failed++
		m.lastErr = fmt.Sprintf("shard %d/%d on device %d: %v", t.Segment, t.Shard, t.Device, err)
	case t.InPlace:
		m.repaired++
	case t.Balance:
		m.moved++
		m.movedBytes += r.GetWrittenBytes()
	default:
		m.rebuilt++
	}
	if err == nil {
		m.bytes += r.GetWrittenBytes()
		m.window += length
		m.spell += length
	}
}

// turn begins a new window when the last one is over.
func (m *made) turn(now time.Time) {
	switch age := now.Sub(m.begun); {
	case age > 2*rateWindow:
		m.begun, m.window, m.previous = now, 0, 0
	case age > rateWindow:
		m.begun, m.window, m.previous = now, 0, m.window
	}
}

// rate is bytes a second, lately.
func (m *made) rate(now time.Time) uint64 {
	m.turn(now)
	seconds := now.Sub(m.begun).Seconds()
	if m.previous > 0 {
		seconds += rateWindow.Seconds()
	}
	return uint64(float64(m.window+m.previous) / max(1, seconds))
}

// eta is the seconds that the bytes left take; 0: not known. The rate knows nothing of the
// shards under way, and the smallest end first, so it tells nothing before the spell has
// made half as much as these hold.
func (m *made) eta(left, underWay, rate uint64) uint64 {
	if rate == 0 || m.spell < underWay/2 {
		return 0
	}
	return (left + rate - 1) / rate
}

// RebuildStatus implements pb.MetaServer.
func (s *Server) RebuildStatus(ctx context.Context, _ *pb.RebuildStatusRequest) (*pb.RebuildStatusReply, error) {
	view, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	r := &pb.RebuildStatusReply{RebuildAfterMs: uint64(s.opts.Timing.RebuildAfter.Milliseconds())}
	s.control.with(func(p *reconcile.Planner, _ time.Duration) {
		met, running := p.Progress()
		r.LostShards, r.LostBytes, r.MovingShards, r.MovingBytes = uint64(met.Shards), met.Bytes, uint64(met.Moving), met.MoveBytes
		r.AtRisk, r.Lacking, r.Homeless, r.Running = uint64(met.AtRisk), uint64(met.Lacking), uint64(met.Homeless), uint64(running)
	})
	// The planner counts nothing of a device before that is given up.
	health := view.Health(s.alive.present)
	r.AtRisk, r.Lacking = max(r.AtRisk, uint64(health.AtRisk)), max(r.Lacking, uint64(health.Lost))
	r.Waiting = s.awaited(view)
	if r.LostShards+r.MovingShards == 0 {
		r.HeldUpBy = cmp.Or(heldUpBy(view), notBegun(health))
	}
	m := s.made
	m.mu.Lock()
	defer m.mu.Unlock()
	r.RebuiltShards, r.RebuiltBytes, r.RepairedShards, r.Failed, r.LastError = m.rebuilt, m.bytes, m.repaired, m.failed, m.lastErr
	r.BytesPerSecond = m.rate(time.Now())
	if left, shards := r.LostBytes+r.MovingBytes, r.LostShards+r.MovingShards; shards > 0 {
		r.EtaS = m.eta(left, left/shards*max(1, r.Running), r.BytesPerSecond)
	}
	return r, nil
}
