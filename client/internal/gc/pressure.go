package gc

import (
	"context"
	"slices"

	"strake/client/internal/gc/clean"
	"strake/client/internal/writer/write"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// idleShare is the part of the headroom that an unsealed segment may leave unused while space
// is short, unless its volume is the one that fills it.
const idleShare = 8

// pressure is what the Collector knows of the space that its volume competes for.
type pressure struct {
	*pb.ReportSpaceReply // the last; nil before the first

	avoiding bool                   // at the last report, a failure kept the writer off a server, and so off its space
	report   *pb.ReportSpaceRequest // the last
	returned uint64                 // the shortage for which all unused space was returned
	pace     clean.Pace
	consumed write.Consumed // when the pace was last updated
}

func (p *pressure) short() bool { return p.GetRoom() < p.GetHeadroom() || p.GetShortage() != 0 }

// geometry returns the widest geometry that the servers which are up allow a volume.
func (p *pressure) geometry(g layout.Geometry) layout.Geometry {
	if k := p.GetDataShards(); k > 0 && k < uint32(g.K) {
		g.K = uint8(k)
	}
	return g
}

// report sends the volume's garbage to the metadata service, and learns how urgent it is. If
// writes wait for space that nothing is going to free as of the log up to seq, it fails them.
func (c *Collector) report(ctx context.Context, r *pb.ReportSpaceRequest, seq layout.Seq, pressed bool) error {
	p := &c.pressure
	r.Waiting, r.Shortage = c.cfg.Writer.Starved(), p.returned
	reply, err := c.cfg.Space.ReportSpace(ctx, r)
	if errs.KindOf(err) == errs.Version {
		reply, err = &pb.ReportSpaceReply{Collect: pressed || r.Waiting}, nil
	}
	if err != nil {
		return err
	}
	p.ReportSpaceReply, p.report = reply, r
	c.short.Store(p.short())
	p.avoiding = (p.short() || r.Waiting) && c.cfg.Writer.UseLateServers()
	if r.Waiting && r.Reclaimable == 0 && !r.Unmeasured && !reply.Reclaiming {
		c.cfg.Writer.StopWaiting(seq)
	}
	return nil
}

// giveUp reports that the garbage cannot be freed now, so that no writer waits for it. It does
// not while a server is avoided, because that will end.
func (c *Collector) giveUp(ctx context.Context, seq layout.Seq) {
	if r := c.pressure.report; r.GetReclaimable() > 0 && !c.pressure.avoiding {
		r.Reclaimable = 0
		_ = c.report(ctx, r, seq, false) // the next collection reports again
	}
}

// unneeded returns the unsealed segments that keep space from others. A writer that waits for
// space needs its own sealed, because only then can they be collected.
func (c *Collector) unneeded() (ids []layout.SegmentID) {
	p, starved := &c.pressure, c.cfg.Writer.Starved()
	data, pages := c.cfg.Writer.Unsealed()
	for i, s := range slices.Concat(data, pages) {
		if p.GetShortage() != 0 && p.Shortage != p.returned || starved && i < len(data) ||
			p.short() && !p.Collect && uint64(s.Unused) > p.Headroom/idleShare {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// wasteful returns the unsealed segments of an idle volume, if they hold enough garbage.
func (c *Collector) wasteful(u *usage) (ids []layout.SegmentID) {
	data, pages := c.cfg.Writer.Unsealed()
	_, needed := clean.Garbage(u.candidates, c.cfg.Geometry)
	add := func(list []write.Unsealed, live layout.BlockCount) {
		garbage := -clean.Needs(live, c.cfg.Geometry)
		list = slices.DeleteFunc(list, func(s write.Unsealed) bool { return s.Written == 0 })
		for _, s := range list {
			garbage += s.Written
		}
		for _, s := range list {
			if c.cfg.Idle.Excess(garbage, needed+clean.Needs(live, c.cfg.Geometry)) > 0 {
				ids = append(ids, s.ID)
			}
		}
	}
	add(data, u.unsealed)
	add(pages, u.unsealedPages)
	return ids
}

// limitWrites paces the application for a round, if its garbage is what makes space short.
func (c *Collector) limitWrites(r *round) {
	p, consumed := &c.pressure, c.cfg.Writer.Consumed()
	p.pace.Wrote(consumed.Payload-p.consumed.Payload, consumed.Stored-p.consumed.Stored)
	p.consumed = consumed
	var limit int64
	if p.GetCollect() && !p.GetUnpaced() && r.gain > 0 {
		limit = p.pace.Limit(r.live, r.gain, int64(p.Room), int64(p.Headroom))
	}
	c.setLimit(limit)
}

func (c *Collector) setLimit(limit int64) {
	c.limit = limit
	c.cfg.Writer.SetWriteLimit(limit)
}
