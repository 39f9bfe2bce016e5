package gc

import (
	"context"
	"slices"

	"strake/internal/layout"
	"strake/internal/space/backpressure"
	"strake/internal/space/collect"
	"strake/proto/pb"
)

// assess measures the volume and reports its garbage. It first seals the segments whose unused
// space others need, or whose garbage would otherwise stay for as long as the volume is idle. It starts
// over whenever a seal or the leader's answer invalidates the measurement.
func (c *Collector) assess(ctx context.Context, s *collection) (u usage, err error) {
	s.surveyErr = nil
	for seal := c.unneeded(); ; {
		target, stripes := c.core.Target(), c.cfg.Writer.Consumed().Stripes
		s.measured = c.cfg.Map.Applied()
		if len(seal) > 0 {
			if err := c.cfg.Writer.Seal(ctx, seal); err != nil {
				return u, err
			}
		}
		c.core.Returned()
		info, err := c.lookUpVolume(ctx)
		if err != nil {
			return u, err
		}
		seal = c.followGeometry(info)
		if len(seal) > 0 || c.core.Target() != target {
			continue
		}
		if u, err = c.measure(ctx, layout.Held{Newest: layout.Seq(info.FrozenSeq), Outlived: layout.Seq(info.OutlivedSeq)}); err != nil {
			return u, err
		}
		if !s.busy && !s.sealed {
			s.sealed, seal = true, c.core.Wasteful(&u.Usage, c.unsealed())
		}
		if len(seal) > 0 || c.survey(ctx, &u, s, info, target) {
			continue
		}
		c.describe(&u, info)
		surveyed := c.core.Shape()
		u.Stripes, u.Busy = stripes, s.busy
		if err := c.report(ctx, s, c.core.Report(&u.Usage, c.cfg.Writer.Starved()), &u); err != nil {
			return u, err
		}
		if c.core.OwesSpace() {
			seal = c.unneeded()
			continue
		}
		if c.core.Target() != target || u.Stamp != 0 && c.core.Shape().Exceeds(surveyed) {
			continue
		}
		seal = c.core.SealNarrow(c.cfg.RT.Now(), &u.Usage, c.unsealed())
		if len(seal) == 0 {
			return u, nil
		}
	}
}

// report sends a report to the metadata leader, and gives the answer to the core. u is what the
// report is based on, or an empty usage.
func (c *Collector) report(ctx context.Context, s *collection, r backpressure.Report, u *usage) error {
	reply, err := c.cfg.Space.ReportSpace(ctx, &pb.ReportSpaceRequest{Needed: uint64(r.Needed), Garbage: uint64(r.Garbage),
		Reclaimable: uint64(r.Reclaimable), WriteLimit: uint64(r.WriteLimit), Waiting: r.Waiting, Unmeasured: r.Unmeasured, Shortage: r.Shortage,
		VolumeStamp: r.Stamp, DataShards: uint32(r.DataShards), Exclusive: u.survey.Exclusive, SnapshotsStamp: u.survey.Stamp})
	if err != nil {
		return err
	}
	fail := c.core.Answered(backpressure.Answer{Room: int64(reply.Room), Headroom: int64(reply.Headroom), Collect: reply.Collect, Unpaced: reply.Unpaced,
		Shortage: reply.Shortage, Reclaiming: reply.Reclaiming, DataShards: uint8(reply.DataShards), DownPermille: int64(reply.DownPermille),
		FullWidth: reply.FullWidth, SmallShard: layout.ShardOffset(reply.SmallShard)})
	short := c.core.Level() >= backpressure.Short
	c.short.Store(short)
	c.avoiding = (short || r.Waiting) && c.cfg.Writer.UseLateServers()
	if fail {
		c.cfg.Writer.StopWaiting(s.measured)
	}
	return nil
}

// unneeded returns the unsealed segments that hold unused space that others need.
func (c *Collector) unneeded() []layout.SegmentID {
	return c.core.Unneeded(c.unsealed(), c.cfg.Writer.Starved())
}

// unsealed lists the writer's segments.
func (c *Collector) unsealed() (list []collect.Unsealed) {
	data, pages := c.cfg.Writer.Unsealed()
	for i, s := range slices.Concat(data, pages) {
		list = append(list, collect.Unsealed{ID: s.ID, Written: s.Written, Unused: s.Unused, Map: i >= len(data), Shards: s.Geometry.Shards()})
	}
	return list
}

// followGeometry adopts the volume's current geometry, and returns the unsealed segments that have a former
// geometry.
func (c *Collector) followGeometry(info *pb.Volume) (former []layout.SegmentID) {
	c.reshaping = info.Reshaping
	if g := geometryOf(info.GetGeometry()); g != c.core.Geometry && g.Valid() {
		c.core.Geometry = g
		c.cfg.Writer.SetGeometry(g)
		c.cfg.Writer.CloseCold()
	}
	data, pages := c.cfg.Writer.Unsealed()
	for _, s := range slices.Concat(data, pages) {
		if c.isFormer(info, s.ID, s.Geometry) {
			former = append(former, s.ID)
		}
	}
	return former
}
