package scrub

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"strake/chunkd/rebuild"
	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/task"
	"strake/proto/frame"
	"strake/proto/pb"
)

const (
	// firstSweep is the delay between startup and the first scan for orphans. It is short because a server that
	// was down may have missed deletes.
	firstSweep = 5 * time.Second
	// restoredSweep is the delay between learning of a restore and the next sweep.
	restoredSweep = 250 * time.Millisecond
	// copySweep is the time between sweeps while a rebuild may need an orphan's blocks.
	copySweep = time.Minute
	// sweepPage bounds the number of shards in one request.
	sweepPage    = 1024
	sweepTimeout = 20 * time.Second
)

// Restored records the number of the cell's last restore, or 0 if there was none. After a new restore the metadata
// may be wrong about any shard, so the devices are swept at once.
func (sc *Scrubber) Restored(number uint64) {
	if sc.restored.Swap(number) != number {
		sc.SweepSoon()
	}
}

// SweepSoon triggers a prompt sweep of the devices, for when this server may have missed changes in the cell.
func (sc *Scrubber) SweepSoon() {
	select {
	case sc.sweepNow <- struct{}{}:
	default:
	}
}

// sweeps scans for orphans periodically. After a restore it scans at doubling intervals until no shard is missing
// or stray. It must repeat, because the leader adopts a stray shard only after another server has reported the
// placed copy missing.
func (sc *Scrubber) sweeps() {
	calls := make([]task.BoundedCall, len(sc.cfg.Devices))
	next := sc.cfg.SweepEvery
	for wait := firstSweep; ; wait = next {
		select {
		case <-sc.ctx.Done():
			return
		case <-sc.sweepNow:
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

// sweepAll sweeps the devices one at a time, because two of them may claim the same shard. It does not wait
// indefinitely for a hung disk. It reports whether every sweep succeeded and found no missing or stray shard.
func (sc *Scrubber) sweepAll(calls []task.BoundedCall) bool {
	var settled atomic.Int64
	for i := range sc.cfg.Devices {
		d := &sc.cfg.Devices[i]
		calls[i].Run(&sc.done, sweepTimeout, func() {
			missed := func(reports []*pb.ShardReport) { sc.reportMissing(sc.ctx, d, reports) }
			switch misplaced, err := sc.sweep(sc.ctx, d, missed); {
			case err == nil && misplaced == 0:
				settled.Add(1)
			case err != nil && sc.ctx.Err() == nil:
				sc.log.Warn("cannot scan for orphan shards", "device", d.ID, "err", err)
			}
			reports, _ := missingFiles(d) // The next sweep checks the other files again.
			missed(reports)
		})
	}
	return int(settled.Load()) == len(calls)
}

// sweep records findings for shards that are entirely missing from the device, which a scrub cycle would never
// visit.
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

// sweep runs a Sweep of a device. misplaced counts the missing and the stray shards.
func (sc *Scrubber) sweep(ctx context.Context, d *rebuild.Device, missed func([]*pb.ShardReport)) (misplaced int, err error) {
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
		misplaced += len(reply.Missing) + len(reply.Strays)
		for _, stray := range reply.Strays {
			if err := sc.offer(ctx, d, stray); err != nil && ctx.Err() == nil {
				sc.log.Warn("stray shard not adopted", "segment", stray.Shard.GetSegment(), "shard", stray.Shard.GetShard(), "device", d.ID, "err", err)
			}
		}
	}
	err = s.Run(ctx)
	return misplaced, err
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

// missingFiles returns a report for each shard whose data file is gone or truncated. The check reads no data, so it
// need not wait for a scrub. The error says that some file could not be checked.
func missingFiles(d *rebuild.Device) (reports []*pb.ShardReport, failure error) {
	d.Store.Each(func(st store.Stat) bool {
		switch err := d.Store.CheckLength(st.Ref); errs.KindOf(err) {
		case errs.Corrupt:
			reports = append(reports, &pb.ShardReport{Shard: rebuild.RefToPB(st.Ref, d.ID), Kind: uint32(errs.Corrupt), Detail: "sweep: " + err.Error()})
		case errs.Unavailable:
			failure = err
		}
		return true
	})
	return reports, failure
}

// reportMissing reports shards that a device should have, and does not. It returns whether the leader has accepted
// all reports.
func (sc *Scrubber) reportMissing(ctx context.Context, d *rebuild.Device, reports []*pb.ShardReport) (accepted bool) {
	for _, r := range reports {
		sc.log.Warn("shard is missing", "segment", r.Shard.Segment, "shard", r.Shard.Shard, "device", d.ID, "err", r.Detail)
	}
	for page := range slices.Chunk(reports, sweepPage) {
		if d.Store.Err() != nil || !sc.send(ctx, &pb.ReportShardsRequest{Reports: page}) {
			return false
		}
	}
	return true
}
