package session

import (
	"strake/client/internal/writer/write"
	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/stripe"
)

// Segment describes a segment and where its shards are stored. It is immutable.
type Segment struct {
	ID       layout.SegmentID
	Volume   layout.VolumeID
	Epoch    layout.Epoch
	Geometry layout.Geometry
	Length   layout.ShardOffset
	IsMap    bool
	Sealed   bool
	Last     layout.Seq // set if it is sealed
	Shards   []Place
}

// Place is where one shard is stored.
type Place = write.Shard

// Ref names shard i at its current generation.
func (s *Segment) Ref(i layout.ShardIndex) frame.ShardRef {
	return frame.ShardRef{ShardKey: layout.ShardKey{Segment: s.ID, Shard: i}, Generation: s.Shards[i].Generation}
}

// RefPB is Ref for control-plane calls.
func (s *Segment) RefPB(i layout.ShardIndex) *pb.ShardRef {
	p := s.Shards[i]
	return &pb.ShardRef{Segment: uint64(s.ID), Shard: uint32(i), Generation: uint32(p.Generation), Device: uint64(p.Device)}
}

// Granted returns the segment in the form that the write core takes.
func (s *Segment) Granted() write.Segment {
	return write.Segment{ID: s.ID, Geometry: s.Geometry, Length: s.Length, Shards: append([]Place(nil), s.Shards...)}
}

// SegmentFromPB converts a segment from its wire form.
func SegmentFromPB(s *pb.Segment) *Segment {
	out := &Segment{
		ID: layout.SegmentID(s.Id), Volume: layout.VolumeID(s.Volume), Epoch: layout.Epoch(s.Epoch),
		Geometry: layout.Geometry{K: uint8(s.GetGeometry().GetK()), M: uint8(s.GetGeometry().GetM())},
		Length:   layout.ShardOffset(s.ShardLength), IsMap: s.Map, Sealed: s.Seal != nil,
		Last: layout.Seq(s.GetSeal().GetLastSeq()),
	}
	for _, p := range s.Placements {
		out.Shards = append(out.Shards, Place{Server: layout.ServerID(p.Server), Device: layout.DeviceID(p.Device), Generation: layout.Generation(p.Generation)})
	}
	return out
}

// SealToPB converts a seal to its wire form.
func SealToPB(s stripe.Seal) *pb.Seal {
	out := &pb.Seal{Segment: uint64(s.Segment), FirstSeq: uint64(s.First), LastSeq: uint64(s.Last), Count: s.Count}
	for _, h := range s.Shards {
		out.Shards = append(out.Shards, &pb.ShardSeal{Count: h.Count, Length: uint64(h.Length), Digest: append([]byte(nil), h.Digest[:]...)})
	}
	return out
}

// SealFromPB converts a seal from its wire form.
func SealFromPB(s *pb.Seal) stripe.Seal {
	out := stripe.Seal{Segment: layout.SegmentID(s.Segment), First: layout.Seq(s.FirstSeq), Last: layout.Seq(s.LastSeq), Count: s.Count}
	for _, h := range s.Shards {
		shard := stripe.ShardSeal{Count: h.Count, Length: layout.ShardOffset(h.Length)}
		copy(shard.Digest[:], h.Digest)
		out.Shards = append(out.Shards, shard)
	}
	return out
}

// IDs converts segment IDs to their wire form.
func IDs(list []layout.SegmentID) []uint64 { return convert[uint64](list) }

// SegmentIDs converts segment IDs from their wire form.
func SegmentIDs(list []uint64) []layout.SegmentID { return convert[layout.SegmentID](list) }

func convert[To, From ~uint64](list []From) []To {
	out := make([]To, len(list))
	for i, id := range list {
		out[i] = To(id)
	}
	return out
}
