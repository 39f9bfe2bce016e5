package rebuild

import (
	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/stripe"
)

// source is a shard of the segment that can be read.
type source struct {
	ref     frame.ShardRef
	device  layout.DeviceID
	addr    string
	suspect bool // the leader marked it as possibly corrupt
	failed  bool // unresponsive, or lacks the shard: used only as a last resort
	refused int  // consecutive single-block reads that failed
	corrupt bool // wrong bytes were found in it, or its server says that it is corrupt
}

// job describes the rebuild of one shard, as the leader requested it.
type job struct {
	spec    store.ShardSpec
	device  layout.DeviceID
	inPlace bool
	urgent  bool
	partial bool // blocks that cannot be decoded are skipped
	seal    stripe.Seal
	sources []*source
	copies  []*source // older generations, see salvage
}

func (b *job) ref() frame.ShardRef {
	return frame.ShardRef{ShardKey: b.spec.Key, Generation: b.spec.Generation}
}

// targetSeal returns the target shard's part of the seal.
func (b *job) targetSeal() stripe.ShardSeal { return b.seal.Shards[b.spec.Key.Shard] }

// jobOf parses a request. Errors are of kind InvalidArgument.
func jobOf(r *pb.RebuildShard) (*job, error) {
	t := r.GetTarget()
	b := &job{device: layout.DeviceID(t.GetShard().GetDevice()), inPlace: r.InPlace, urgent: r.Urgent, partial: r.Partial}
	bad := func(format string, args ...any) (*job, error) {
		return nil, errs.New(errs.InvalidArgument, "read request", format, args...)
	}
	k, m := t.GetGeometry().GetK(), t.GetGeometry().GetM()
	if k > layout.MaxData || m > layout.MaxParity {
		return bad("geometry %d+%d", k, m)
	}
	g := layout.Geometry{K: uint8(k), M: uint8(m)}
	if !g.Valid() || t.GetShard().GetSegment() == 0 || int(t.GetShard().GetShard()) >= g.Shards() || t.Length > layout.MaxShardLength {
		return bad("shard %d/%d of %v with %d bytes", t.GetShard().GetSegment(), t.GetShard().GetShard(), g, t.GetLength())
	}
	key := layout.ShardKey{Segment: layout.SegmentID(t.Shard.Segment), Shard: layout.ShardIndex(t.Shard.Shard)}
	b.spec = store.ShardSpec{Key: key, Generation: layout.Generation(t.Shard.Generation), Cell: layout.CellID(t.Cell), Volume: layout.VolumeID(t.Volume),
		Epoch: layout.Epoch(t.Epoch), Geometry: g, Length: layout.ShardOffset(t.Length), Map: t.Map, Purpose: layout.ForUpkeep}
	var err error
	if b.seal, err = sealOf(r.Seal, key.Segment, g); err != nil {
		return nil, err
	}
	if b.sources, err = sourcesOf(r.Sources, key.Segment, g); err != nil {
		return nil, err
	}
	b.copies, err = sourcesOf(r.Copies, key.Segment, g)
	return b, err
}

func sourcesOf(list []*pb.RebuildSource, id layout.SegmentID, g layout.Geometry) (sources []*source, _ error) {
	for _, s := range list {
		if int(s.Shard) >= g.Shards() || s.DataAddress == "" {
			return nil, errs.New(errs.InvalidArgument, "read request", "source %d at %q", s.Shard, s.DataAddress)
		}
		ref := frame.ShardRef{ShardKey: layout.ShardKey{Segment: id, Shard: layout.ShardIndex(s.Shard)}, Generation: layout.Generation(s.Generation)}
		sources = append(sources, &source{ref: ref, device: layout.DeviceID(s.Device), addr: s.DataAddress, suspect: s.Doubtful})
	}
	return sources, nil
}

func sealOf(p *pb.Seal, id layout.SegmentID, g layout.Geometry) (stripe.Seal, error) {
	s := stripe.NewSeal(id, g)
	if len(p.GetShards()) != g.Shards() || p.GetCount() == 0 {
		return s, errs.New(errs.InvalidArgument, "read request", "a seal of %d shards and %d stripes for %v", len(p.GetShards()), p.GetCount(), g)
	}
	s.First, s.Last, s.Count = layout.Seq(p.FirstSeq), layout.Seq(p.LastSeq), p.Count
	for i, sh := range p.Shards {
		if len(sh.Digest) != len(stripe.Digest{}) && len(sh.Digest) != 0 || sh.Length > layout.MaxShardLength {
			return s, errs.New(errs.InvalidArgument, "read request", "the seal of shard %d has %d bytes and a digest of %d", i, sh.Length, len(sh.Digest))
		}
		s.Shards[i] = stripe.ShardSeal{Count: sh.Count, Length: layout.ShardOffset(sh.Length)}
		copy(s.Shards[i].Digest[:], sh.Digest)
	}
	return s, nil
}
