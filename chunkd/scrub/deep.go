package scrub

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"strake/chunkd/rebuild"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/pb"
)

// placementTimeout bounds the lookup of a segment's shard locations.
const placementTimeout = 30 * time.Second

// errDamaged says why a segment's rows could not all be compared. A row is the data and parity blocks at
// one offset in all shards.
var errDamaged = errs.New(errs.Corrupt, "", "the segment has damaged blocks; repeat the deep scrub once they are repaired")

// compares reports whether the scrub compares a segment's parity when it reaches this shard. It does so only at the
// first parity shard, so that each segment is compared once.
func (s *deviceScrub) compares(ref frame.ShardRef) bool {
	st, err := s.dev.Store.Stat(ref)
	return err == nil && int(ref.Shard) == int(st.Geometry.K)
}

// compare checks a segment's parity against its data, and reports whether they agree. If they do, and the
// metadata marks the segment as disputed, it asks the leader to clear that mark, unless a shard was rebuilt
// or moved.
func (s *deviceScrub) compare(ctx context.Context, ref frame.ShardRef) (agrees bool) {
	var placed *pb.GetSegmentsReply
	agrees = s.compareAt(ctx, ref, s.owner.cfg.Rebuilder.Work(&s.dev, false), func() (_ *pb.RebuildShard, err error) {
		placed, err = s.owner.locate(ctx, ref.Segment)
		if err != nil {
			return nil, err
		}
		return comparisonOf(placed, ref), nil
	})
	if !agrees || !placed.Segments[0].Disputed {
		return agrees
	}
	// A shard of a later generation may have been decoded from the others, so it matches them even if they are wrong.
	rebuilt := slices.ContainsFunc(placed.Segments[0].Placements, func(p *pb.Placement) bool { return p.Generation > 1 })
	if !rebuilt && !s.owner.send(ctx, &pb.ReportShardsRequest{Settled: uint64(ref.Segment)}) {
		s.skip(1)
	}
	return true
}

// compareTries bounds the attempts at a comparison when shards move while it runs.
const compareTries = 3

// compareAt compares the segment whose shards locate returns, and reports any findings. It returns true if it compared
// all rows and found them correct.
func (s *deviceScrub) compareAt(ctx context.Context, ref frame.ShardRef, w rebuild.Work, locate func() (*pb.RebuildShard, error)) (agrees bool) {
	w.Pace = s.limiter.Wait
	compared := func(bytes uint64) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.stats.ParityCompared += bytes
	}
	for try := 1; ; try++ {
		segment, err := locate()
		if err != nil {
			s.notCompared(ctx, ref, err)
			return false
		}
		checks, moved, err := w.CheckParity(ctx, segment, compared)
		if moved && try < compareTries {
			continue
		}
		if err == nil && slices.ContainsFunc(checks, func(c rebuild.ShardCheck) bool { return c.Corrupt }) {
			err = errDamaged
		}
		if err != nil {
			s.notCompared(ctx, ref, err)
		}
		found := parityFindings(checks, segment.Target.Volume)
		s.report(ctx, found...)
		return err == nil && len(found) == 0
	}
}

func parityFindings(checks []rebuild.ShardCheck, volume uint64) (found []finding) {
	for _, c := range checks {
		if c.Corrupt {
			found = append(found, finding{shard: c.Shard, kind: errs.Corrupt, text: "deep scrub: read corrupt data"})
		}
		if wrong := c.Wrong; wrong.Stripes > 0 {
			text := fmt.Sprintf("deep scrub: the other shards prove blocks wrong in %s, from seq %d on", layout.CountText(wrong.Stripes, "stripe", "stripes"), wrong.First)
			found = append(found, finding{shard: c.Shard, at: wrong.At, kind: errs.Corrupt, text: text})
		}
		if c.Stripes > 0 {
			found = append(found, finding{shard: c.Shard, at: c.At, kind: errs.Internal, text: mismatchText(c.Mismatch, volume)})
		}
	}
	return found
}

// notCompared counts a shard as skipped, unless the metadata has no such finalized segment.
func (s *deviceScrub) notCompared(ctx context.Context, ref frame.ShardRef, err error) {
	if ctx.Err() == nil && errs.KindOf(err) != errs.NotFound {
		s.skip(1)
		s.owner.log.Warn("parity not compared", "segment", ref.Segment, "err", err)
	}
}

// locate asks the metadata service where the shards of a segment are.
func (sc *Scrubber) locate(ctx context.Context, id layout.SegmentID) (*pb.GetSegmentsReply, error) {
	asking, cancel := context.WithTimeout(ctx, placementTimeout)
	defer cancel()
	var reply *pb.GetSegmentsReply
	err := sc.cfg.Meta.Do(asking, func(ctx context.Context, m pb.MetaClient) (err error) {
		reply, err = m.GetSegments(ctx, &pb.GetSegmentsRequest{Ids: []uint64{uint64(id)}})
		return err
	})
	if err != nil {
		return nil, err
	}
	if len(reply.Segments) == 0 || !reply.Segments[0].Finalized {
		return nil, errs.New(errs.NotFound, "", "segment %d does not exist or is not finalized", id)
	}
	return reply, nil
}

// comparisonOf describes the comparison of a located segment, as seen from one of its shards.
func comparisonOf(reply *pb.GetSegmentsReply, ref frame.ShardRef) *pb.RebuildShard {
	seg := reply.Segments[0]
	r := &pb.RebuildShard{Seal: seg.Seal, InPlace: true, Target: &pb.ShardSpec{Shard: &pb.ShardRef{Segment: seg.Id, Shard: uint32(ref.Shard), Generation: uint32(ref.Generation)},
		Volume: seg.Volume, Epoch: seg.Epoch, Geometry: seg.Geometry, Length: seg.ShardLength, Map: seg.Map}}
	addresses := map[uint64]string{}
	for _, a := range reply.Servers {
		addresses[a.Server] = a.DataAddress
	}
	for i, p := range seg.Placements {
		r.Sources = append(r.Sources, &pb.RebuildSource{Shard: uint32(i), Generation: p.Generation, Device: p.Device, DataAddress: addresses[p.Server]})
	}
	return r
}

// mismatchText describes rows in which no single block can be blamed. Copying the volume would preserve
// only the data blocks, although the correct content may be only in the parity. The advice is therefore to
// keep the original volume.
func mismatchText(o rebuild.Mismatch, volume uint64) string {
	return fmt.Sprintf("deep scrub: the parity of %s, from seq %d on, does not match the data, and the scrub cannot tell which is wrong. "+
		"Keep the volume with id %d (`strake volume ls -o json`), and compare its content with the source or a backup",
		layout.CountText(o.Stripes, "stripe", "stripes"), o.First, volume)
}

// withoutRemovalAdvice corrects a stored finding. Releases before 0.5.0 always blamed the parity, and
// advised replacing the volume with a copy, which can destroy the only correct content.
func withoutRemovalAdvice(text string) string {
	fact, _, hasAdvice := strings.Cut(text, " and can't be repaired")
	if !hasAdvice {
		return text
	}
	return strings.TrimSuffix(fact, ",") + ". An earlier release found this. Keep the volume, and run `strake scrub start --deep`, which may find and repair the wrong block"
}
