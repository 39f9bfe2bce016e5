package sim

import (
	"cmp"
	"slices"

	"strake/chunkd/store"
	"strake/client/simclient"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/reconcile"
	"strake/meta/server"
	"strake/meta/state"
	"strake/proto/frame"
	"strake/proto/pb"
)

// The leader's part of rebuild and repair, with the metadata server's steps.

// What chunk servers and clients tell or ask of shards.
type (
	checkShards struct{ request *pb.CheckShardsRequest }
	checked     struct {
		gone    []gone
		missing []*pb.ShardRef
	}
	gone struct {
		ref       *pb.ShardRef
		abandoned bool
	}
	reportShards struct{ list []*pb.ShardReport }
)

func badShard(ref frame.ShardRef, device layout.DeviceID, kind errs.Kind) *pb.ShardReport {
	return &pb.ShardReport{Kind: uint32(kind),
		Shard: &pb.ShardRef{Segment: uint64(ref.Segment), Shard: uint32(ref.Shard), Generation: uint32(ref.Generation), Device: uint64(device)}}
}

const rebuildCall = 20 * sourceCall

func sortRefs(list []frame.ShardRef) {
	slices.SortFunc(list, func(a, b frame.ShardRef) int {
		return cmp.Or(cmp.Compare(a.Segment, b.Segment), cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.Generation, b.Generation))
	})
}

// rebuild has a server make a shard again, by the metadata server's own steps.
func (m *metaService) rebuild(f *simclient.Fiber, t reconcile.Rebuild) error {
	m.s.note("rebuild", uint64(t.Segment)<<8|uint64(t.Shard), uint64(t.Server), uint64(t.Old.Generation), map[bool]uint64{true: 1}[t.InPlace])
	result, err := server.Remake{
		View: m.view, Up: m.alive, Copies: m.oldCopies(t.Segment),
		Incomplete: func() {
			if f.Alive() {
				m.planner.Incomplete(t)
			}
		},
		Propose: func(cmd state.Command) error { _, err := m.propose(f, cmd); return err },
		Ask: func(id layout.ServerID, r *pb.RebuildShard) (*pb.RebuiltShard, error) {
			reply, err := m.askUntilRecalled(f, id, t, &rebuildShard{request: r})
			if err != nil {
				return nil, err
			}
			return reply.Other.(*pb.RebuiltShard), nil
		},
		Delete: func(id layout.ServerID, seg *state.Segment, shard layout.ShardIndex, at state.Placement) {
			ref := frame.ShardRef{ShardKey: layout.ShardKey{Segment: seg.ID, Shard: shard}, Generation: at.Generation}
			_, _ = m.ask(f, id, &deleteShard{ref}, chunkCall) // else its server asks for its leftovers
		},
	}.Run(t)
	if key := (layout.ShardKey{Segment: t.Segment, Shard: t.Shard}); !f.Alive() {
		m.s.crashedIn[key] = "the leader"
	} else if err == nil && result != nil {
		m.s.resumed(key)
	}
	to := m.s.servers[t.Server]
	switch {
	case result == nil && err != nil && to != nil && (!to.up || to.lost):
		m.s.rare("a rebuild that lost its target")
	case result != nil && result.Result.Kind != 0:
		m.s.rare("a rebuild failed: " + errs.Kind(result.Result.Kind).String())
	case err == nil && t.InPlace:
		m.s.rare("a shard repaired in its place")
	case err == nil:
		m.s.rare("a shard rebuilt elsewhere")
		if t.Balance {
			m.s.rare("a shard moved by a rebalance")
		}
	}
	return err
}

// askUntilRecalled asks for a rebuild, and ends the call when the planner recalls it. The
// target hears of that through the network, or never.
func (m *metaService) askUntilRecalled(f *simclient.Fiber, id layout.ServerID, t reconcile.Rebuild, q *rebuildShard) (*simclient.ChunkReply, error) {
	waiting := true
	defer func() { waiting = false }()
	var watch func(end func(error))
	watch = func(end func(error)) {
		m.s.after(controlEvery, func() {
			switch {
			case !waiting || !f.Alive():
			case m.planner.Recall(m.view(), t, m.clock()):
				m.s.note("recall", uint64(t.Segment)<<8|uint64(t.Shard))
				m.s.rare("a rebuild recalled")
				m.s.net.send(m.leading.at, m.s.servers[id].at, kindControl, false, q.end)
				end(errs.New(errs.Busy, "", "the rebuild is recalled"))
			default:
				watch(end)
			}
		})
	}
	return m.askUntil(f, id, q, rebuildCall, watch)
}

// checkMarked checks that a segment which was finalized just now has its corrupt shards marked lost.
func (m *metaService) checkMarked(id layout.SegmentID, corrupt []state.ShardAt) {
	g, ok := m.view().Segment(id)
	if !ok || g.State != state.Finalized {
		return
	}
	for _, at := range corrupt {
		m.s.rare("a shard reported before its finalization marked lost")
		if !g.Lost.Has(at.Shard) {
			m.s.fail("shard %d/%d was reported corrupt, and is finalized as a sound one", g.ID, at.Shard)
		}
	}
}

// markReported remembers shards that were found bad where they are placed, and marks
// those lost that can be.
func (m *metaService) markReported(f *simclient.Fiber, list []*pb.ShardReport) error {
	for _, r := range list {
		m.reports.Take(m.view(), r)
	}
	lost := server.Reported(m.view(), list)
	if len(lost) == 0 {
		return nil
	}
	_, err := m.propose(f, state.MarkLost{Shards: lost})
	return err
}

// check answers which shards of a server are needed no more. The leader of the
// simulation is the only one, and has applied all that was committed.
func (m *metaService) check(q *checkShards) (any, error) {
	out := &checked{missing: server.Missing(m.view(), q.request)}
	for _, ref := range q.request.Shards {
		standing := server.Verdict(m.view(), m.planner, m.alive, layout.ServerID(q.request.Server), ref)
		if standing != server.PlacedHere {
			m.s.mayBeGivenUp(m.view(), ref)
			out.gone = append(out.gone, gone{ref, standing == server.Abandoned})
		}
	}
	return out, nil
}

// oldCopies lists the older generations of a segment's lost shards that running servers
// hold. The real leader learns of them from those servers' sweeps.
func (m *metaService) oldCopies(id layout.SegmentID) (list []*pb.ShardRef) {
	g, ok := m.view().Segment(id)
	if !ok {
		return nil
	}
	for _, c := range m.s.chunks {
		if !c.up || !c.serving {
			continue
		}
		var held []frame.ShardRef
		c.store.Each(func(st store.Stat) bool {
			if r := st.Ref; r.Segment == id && g.Lost.Has(r.Shard) && r.Generation < g.Placements[r.Shard].Generation {
				held = append(held, r)
			}
			return true
		})
		sortRefs(held)
		for _, r := range held {
			list = append(list, &pb.ShardRef{Segment: uint64(id), Shard: uint32(r.Shard), Generation: uint32(r.Generation), Device: uint64(c.device)})
		}
	}
	return list
}
