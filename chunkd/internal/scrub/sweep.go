package scrub

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"strake/chunkd/internal/bounded"
	"strake/chunkd/internal/rebuild"
	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/pb"
)

const (
	// firstSweep is how long after the start orphans are looked for first: a
	// server that was away may have missed deletes.
	firstSweep = 5 * time.Second
	// restoredSweep is how long after the news of a restore.
	restoredSweep = 250 * time.Millisecond
	// copySweep is the time between sweeps while a rebuild may need an orphan's blocks.
	copySweep = time.Minute
	// sweepPage bounds the shards of one question.
	sweepPage    = 1024
	sweepTimeout = 20 * time.Second
)

// Restored takes the number of the cell's last restore, 0 for none. After a new restore the
// metadata may be wrong about any shard, so the devices are swept at once.
func (sc *Scrubber) Restored(number uint64) {
	if sc.restored.Swap(number) != number {
		sc.SweepSoon()
	}
}

// SweepSoon has the devices swept at once: the cell may have moved on without this server.
func (sc *Scrubber) SweepSoon() {
	select {
	case sc.hurry <- struct{}{}:
	default:
	}
}

// sweeps looks for orphans now and then. After a restore it does so in times that double,
// until all is settled: a stray is wanted only once another server has missed the placed one.
func (sc *Scrubber) sweeps() {
	calls := make([]bounded.Call, len(sc.cfg.Devices))
	next := sc.cfg.SweepEvery
	for wait := firstSweep; ; wait = next {
		select {
		case <-sc.ctx.Done():
			return
		case <-sc.hurry:
			next = restoredSweep
		case <-time.After(min(wait, sc.cfg.SweepEvery)):
			next = min(2*next, sc.cfg.SweepEvery)
			if sc.sweepAll(calls) {
				next = sc.cfg.SweepEvery
			}
			if sc.askAgain.Swap(false) {
				next = min(next, copySweep)
			}
		}
	}
}

// sweepAll sweeps one device after the other, since two may claim the same shard; but none
// waits for ever behind a disk that hangs. It reports whether all of them are settled.
func (sc *Scrubber) sweepAll(calls []bounded.Call) bool {
	var settled atomic.Int64
	for i := range sc.cfg.Devices {
		d := &sc.cfg.Devices[i]
		calls[i].Run(&sc.done, sweepTimeout, func() {
			missed := func(reports []*pb.ShardReport) { sc.reportMissing(sc.ctx, d, reports) }
			switch astray, err := sc.sweep(sc.ctx, d, missed); {
			case err == nil && astray == 0:
				settled.Add(1)
			case err != nil && sc.ctx.Err() == nil:
				sc.log.Warn("cannot scan for orphan shards", "device", d.ID, "err", err)
			}
			missed(missingFiles(d))
		})
	}
	return int(settled.Load()) == len(calls)
}

// sweep makes findings of the shards that the device has no trace of, and no cycle would
// come across.
func (s *deviceScrub) sweep(ctx context.Context) {
	var list []finding
	_, err := s.owner.sweep(ctx, &s.dev, func(reports []*pb.ShardReport) {
		for _, r := range reports {
			list = append(list, finding{shard: r.Shard, kind: errs.Kind(r.Kind), text: r.Detail})
		}
	})
	if err != nil && ctx.Err() == nil {
		s.owner.log.Warn("cannot scan for missing shards", "device", s.dev.ID, "err", err)
	}
	for page := range slices.Chunk(list, sweepPage) {
		s.report(ctx, page...)
		s.resend(ctx)
	}
}

// sweep asks of every shard of a device whether it is needed, and whether others are
// missed. The shards of a question are claimed first, so that no rebuild begins on
// one that the answer gives up. astray counts the shards that were missed, and the strays.
func (sc *Scrubber) sweep(ctx context.Context, d *rebuild.Device, missed func([]*pb.ShardReport)) (astray int, err error) {
	var all []frame.ShardRef
	d.Store.Each(func(st store.Stat) bool { all = append(all, st.Ref); return true })
	slices.SortFunc(all, func(a, b frame.ShardRef) int {
		return cmp.Or(cmp.Compare(a.Segment, b.Segment), cmp.Compare(a.Shard, b.Shard))
	})
	for after, more := layout.SegmentID(0), true; more; {
		n, through := min(sweepPage, len(all)), layout.SegmentID(math.MaxUint64)
		if more = n < len(all); more {
			through = all[n-1].Segment
		}
		reply, err := sc.sweepPage(ctx, d, all[:n], after, through, missed)
		if err != nil {
			return astray, err
		}
		if reply.AskAgain {
			sc.askAgain.Store(true)
		}
		astray += len(reply.Missing) + len(reply.Strays)
		for _, stray := range reply.Strays {
			if err := sc.offer(ctx, d, stray); err != nil && ctx.Err() == nil {
				sc.log.Warn("stray shard not adopted", "segment", stray.Shard.GetSegment(), "shard", stray.Shard.GetShard(), "device", d.ID, "err", err)
			}
		}
		if named := len(reply.Missing); named >= sweepPage { // the answer may be cut short
			n, through, more = 0, layout.SegmentID(reply.Missing[named-1].Segment), true
		}
		all, after = all[n:], through
	}
	return astray, d.Store.Err()
}

// sweepPage asks about some of a device's shards: all that it has in segments above
// one, up to another.
func (sc *Scrubber) sweepPage(ctx context.Context, d *rebuild.Device, refs []frame.ShardRef, after, through layout.SegmentID, missed func([]*pb.ShardReport)) (*pb.CheckShardsReply, error) {
	req := &pb.CheckShardsRequest{Server: uint64(sc.cfg.Server), Device: uint64(d.ID), After: uint64(after), Through: uint64(through)}
	claimed := map[layout.ShardKey]frame.ShardRef{}
	for _, ref := range refs {
		end, err := sc.cfg.Rebuilder.Claim(ref.ShardKey)
		if err != nil {
			continue
		}
		defer end()
		claimed[ref.ShardKey] = ref
		req.Shards = append(req.Shards, rebuild.RefToPB(ref, d.ID))
	}
	asking, cancel := context.WithTimeout(ctx, sweepTimeout)
	defer cancel()
	var reply *pb.CheckShardsReply
	err := sc.cfg.Meta.Do(asking, func(ctx context.Context, m pb.MetaClient) (err error) {
		reply, err = m.CheckShards(ctx, req)
		return err
	})
	if err != nil {
		return nil, err
	}
	err = sc.remove(d, claimed, reply.Leftovers, d.Store.Delete)
	if err == nil {
		err = sc.remove(d, claimed, reply.Abandoned, d.Store.Discard)
	}
	missed(Missing(d.Store, reply.Missing))
	return reply, err
}

// missingFiles returns a report of each shard whose data file is gone. That takes no read, and
// need not wait until a scrub comes round.
func missingFiles(d *rebuild.Device) (reports []*pb.ShardReport) {
	d.Store.Each(func(st store.Stat) bool {
		if err := d.Store.CheckFile(st.Ref); errs.KindOf(err) == errs.Corrupt {
			reports = append(reports, &pb.ShardReport{Shard: rebuild.RefToPB(st.Ref, d.ID), Kind: uint32(errs.Corrupt), Detail: "sweep: " + err.Error()})
		}
		return true
	})
	return reports
}

// reportMissing reports shards that a device should have, and does not.
func (sc *Scrubber) reportMissing(ctx context.Context, d *rebuild.Device, reports []*pb.ShardReport) {
	for _, r := range reports {
		sc.log.Warn("shard is missing", "segment", r.Shard.Segment, "shard", r.Shard.Shard, "device", d.ID, "err", r.Detail)
	}
	for len(reports) > 0 && d.Store.Err() == nil {
		n := min(sweepPage, len(reports))
		sc.send(ctx, reports[:n])
		reports = reports[n:]
	}
}

// Missing returns a report of each shard that a store does not have, or has in another
// generation only. It looks after the state named them: what a rebuild has made since
// the sweep began is there.
func Missing(s rebuild.Store, list []*pb.ShardRef) (reports []*pb.ShardReport) {
	for _, p := range list {
		_, err := s.Stat(refFromPB(p))
		if kind := errs.KindOf(err); kind == errs.NotHere || kind == errs.StaleGeneration {
			reports = append(reports, &pb.ShardReport{Shard: p, Kind: uint32(kind), Detail: "sweep: " + err.Error()})
		}
	}
	return reports
}

func refFromPB(p *pb.ShardRef) frame.ShardRef {
	return frame.ShardRef{ShardKey: layout.ShardKey{Segment: layout.SegmentID(p.GetSegment()), Shard: layout.ShardIndex(p.GetShard())}, Generation: layout.Generation(p.GetGeneration())}
}

// remove removes the shards that an answer names, if they were asked about.
func (sc *Scrubber) remove(d *rebuild.Device, asked map[layout.ShardKey]frame.ShardRef, list []*pb.ShardRef, how func(frame.ShardRef) error) error {
	for _, p := range list {
		ref, ok := asked[layout.ShardKey{Segment: layout.SegmentID(p.Segment), Shard: layout.ShardIndex(p.Shard)}]
		if !ok || uint32(ref.Generation) != p.Generation {
			continue
		}
		if err := how(ref); err != nil && errs.KindOf(err) != errs.NotHere {
			return err
		}
		if sc.cfg.Gone != nil {
			sc.cfg.Gone(ref, d.ID)
		}
		sc.log.Info("orphan shard removed", "segment", ref.Segment, "shard", ref.Shard, "device", d.ID)
	}
	return nil
}
