package sim

import (
	"context"
	"time"

	"strake/chunkd/scrub"
	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task/fiber"
	"strake/proto/frame"
	"strake/proto/pb"
)

const (
	sweepEvery   = 4 * time.Second
	sweepTimeout = 2 * time.Second
)

// sweep runs a scrub.Sweep on a fiber at intervals.
func (c *chunkServer) sweep() {
	c.After(sweepEvery, func() {
		if c.canMaintain() {
			s := sweeper{c.store, c, c.rt}
			sweep := scrub.Sweep{Server: c.id, Device: c.device, Store: s, Claim: s.claim, Check: s.check, Removed: s.removed, Missing: s.missing}
			c.rt.Go(func() { _ = sweep.Run(context.Background()) }) // the next sweep is the retry
		}
		c.sweep()
	})
}

// sweeper connects a sweep to one incarnation of a server, and checks what it does.
type sweeper struct {
	*store.Store
	c  *chunkServer
	rt *fiber.Runtime
}

func (s sweeper) claim(key layout.ShardKey) (release func(), err error) {
	if s.c.busy[key] {
		return nil, errs.New(errs.Busy, "", "another task works on shard %v", key)
	}
	s.c.busy[key] = true
	return func() {
		if s.rt.Alive() {
			delete(s.c.busy, key)
		}
	}, nil
}

func (s sweeper) check(ctx context.Context, q *pb.CheckShardsRequest) (*pb.CheckShardsReply, error) {
	ctx, cancel := s.rt.WithTimeout(ctx, sweepTimeout)
	defer cancel()
	var reply any
	var failure error
	err := s.rt.Await(ctx, func(done func()) {
		s.c.ask(q, func(r any, err error) { reply, failure = r, err; done() })
	})
	if err != nil || failure != nil || !s.rt.Alive() || !s.c.canMaintain() {
		return nil, errs.New(errs.Unavailable, "", "the sweep got no reply")
	}
	return reply.(*pb.CheckShardsReply), nil
}

func (s sweeper) Delete(ref frame.ShardRef) error {
	s.c.s.checkOrphanDeletion(s.c, ref)
	return s.Store.Delete(ref)
}

func (s sweeper) Discard(ref frame.ShardRef) error {
	s.c.s.checkOrphanDeletion(s.c, ref)
	return s.Store.Discard(ref)
}

func (s sweeper) removed(ref frame.ShardRef) {
	s.c.s.Note("leftover", uint64(s.c.number), uint64(ref.Segment)<<8|uint64(ref.Shard), uint64(ref.Generation))
	s.c.s.Rare("a leftover removed")
}

// missing reports the shards that are placed on the device and are not in its store.
func (s sweeper) missing(reports []*pb.ShardReport) {
	c := s.c
	for _, r := range reports {
		c.s.Note("missed", uint64(c.number), r.Shard.Segment<<8|uint64(r.Shard.Shard), uint64(r.Shard.Generation))
		c.s.Rare("a placed shard missed by its server")
		cell := c.s.meta.view().Cell()
		if !c.s.Corrupted[c.device] && !cell.Older(layout.SegmentID(r.Shard.Segment)) { // a restore brings deleted segments back
			c.s.Fail("P3: server %d, whose medium is sound, does not have shard %v, which is placed there: %s", c.id, r.Shard, r.Detail)
		}
	}
	if len(reports) > 0 {
		c.ask(&pb.ReportShardsRequest{Reports: reports}, func(any, error) {})
	}
}
