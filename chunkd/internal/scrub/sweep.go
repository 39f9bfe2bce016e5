package scrub

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"strake/chunkd/internal/bounded"
	"strake/chunkd/internal/rebuild"
	"strake/chunkd/store"
	"strake/internal/errs"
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

// sweep runs a Sweep of a device. astray counts the shards that were missed, and the strays.
func (sc *Scrubber) sweep(ctx context.Context, d *rebuild.Device, missed func([]*pb.ShardReport)) (astray int, err error) {
	s := Sweep{Server: sc.cfg.Server, Device: d.ID, Store: d.Store, Claim: sc.cfg.Rebuilder.Claim, Check: sc.checkShards, Missing: missed}
	s.Removed = func(ref frame.ShardRef) {
		if sc.cfg.Gone != nil {
			sc.cfg.Gone(ref, d.ID)
		}
		sc.log.Info("orphan shard removed", "segment", ref.Segment, "shard", ref.Shard, "device", d.ID)
	}
	s.PageDone = func(reply *pb.CheckShardsReply) {
		if reply.AskAgain {
			sc.askAgain.Store(true)
		}
		astray += len(reply.Missing) + len(reply.Strays)
		for _, stray := range reply.Strays {
			if err := sc.offer(ctx, d, stray); err != nil && ctx.Err() == nil {
				sc.log.Warn("stray shard not adopted", "segment", stray.Shard.GetSegment(), "shard", stray.Shard.GetShard(), "device", d.ID, "err", err)
			}
		}
	}
	err = s.Run(ctx)
	return astray, err
}

func (sc *Scrubber) checkShards(ctx context.Context, req *pb.CheckShardsRequest) (reply *pb.CheckShardsReply, err error) {
	ctx, cancel := context.WithTimeout(ctx, sweepTimeout)
	defer cancel()
	err = sc.cfg.Meta.Do(ctx, func(ctx context.Context, m pb.MetaClient) (err error) {
		reply, err = m.CheckShards(ctx, req)
		return err
	})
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
		sc.send(ctx, &pb.ReportShardsRequest{Reports: reports[:n]})
		reports = reports[n:]
	}
}
