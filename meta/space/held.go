package space

import (
	"encoding/binary"
	"hash/fnv"
	"maps"
	"slices"

	"strake/internal/layout"
	"strake/meta/state"
	"strake/proto/pb"
)

// heldPage is how many of a volume's segments one page of ListHeld reads.
const heldPage = 8192

// holders returns a branch's snapshots, oldest first, and a stamp that changes with them and
// their use. The stamp is 0 if there are none.
func holders(view *state.View, id layout.VolumeID) (list []*state.Frozen, described []*pb.HoldingSnapshot, stamp uint64) {
	list = slices.Collect(view.NewestFirst(id))
	slices.Reverse(list)
	hash := fnv.New64a()
	for _, f := range list {
		n, movable := view.Dependents(f)
		described = append(described, &pb.HoldingSnapshot{Id: uint64(f.ID), Seq: uint64(f.Seq), InUse: !movable, Dependents: uint32(n)})
		_ = binary.Write(hash, binary.LittleEndian, []uint64{uint64(f.ID), uint64(n)}) // writing to a hash never fails
		_ = binary.Write(hash, binary.LittleEndian, movable)
		stamp = hash.Sum64() | 1
	}
	return list, described, stamp
}

// HeldStamp returns a number that changes with a branch's snapshots, with their use, with its geometry,
// and when a segment is sealed that was open at the newest snapshot. It is 0 if there are no snapshots,
// unless the branch is a clone that may still refer to its origin's old map (Volume.Behind).
func HeldStamp(view *state.View, v *state.Volume) uint64 {
	list, _, stamp := holders(view, v.ID)
	if v.Behind {
		stamp += 1 << 32
	}
	if stamp != 0 && v.LeasedK != 0 {
		stamp += (uint64(v.ReshapedAt)<<7 + uint64(v.Geometry.K)<<2 + uint64(v.Geometry.M)) << 33
	}
	for s := range view.AllUnsealed(v.ID) {
		if len(list) > 0 && s.ID <= list[len(list)-1].Last {
			stamp += 2
		}
	}
	return stamp
}

// ListHeld returns a page of the sealed segments that a volume's snapshots hold.
func ListHeld(view *state.View, v *state.Volume, after layout.SegmentID) *pb.ListHeldSegmentsReply {
	list, described, stamp := holders(view, v.ID)
	reply := &pb.ListHeldSegmentsReply{Snapshots: described, SnapshotsStamp: stamp, Covers: uint64(v.Root.Covers)}
	if origin, _ := view.SnapshotByID(v.Origin); v.Behind {
		reply.Origin = &pb.HoldingSnapshot{Id: uint64(origin.ID), Seq: uint64(origin.Seq)}
	}
	for read, more := 0, true; more; read += state.MaxPage {
		if read >= heldPage {
			reply.Next = uint64(after)
			break
		}
		var page []state.Segment
		page, more = view.SegmentsOfVolume(v.ID, after, state.MaxPage)
		for i := range page {
			after = page[i].ID
			if held := heldBy(list, &page[i]); held != nil {
				held.Former = v.HasFormerGeometry(&page[i])
				reply.Segments = append(reply.Segments, held)
			}
		}
	}
	return reply
}

// heldBy describes a segment, or returns nil if it is not sealed or no snapshot holds it.
func heldBy(list []*state.Frozen, s *state.Segment) *pb.HeldSegment {
	first := slices.IndexFunc(list, func(f *state.Frozen) bool { return f.Needs(s) })
	if first < 0 || s.State != state.Sealed && s.State != state.Finalized {
		return nil
	}
	end := first
	for end < len(list) && list[end].Needs(s) {
		end++
	}
	return &pb.HeldSegment{Id: uint64(s.ID), Map: s.Map, Stored: s.Seal.StoredBytes(), LastSeq: uint64(s.Seal.Last), Shards: uint32(s.Geometry.Shards()),
		FirstHolder: uint32(first), Holders: uint32(end - first)}
}

// measured is a collector's measurement of the data that each snapshot of a branch holds exclusively.
type measured struct {
	stamp uint64
	bytes map[layout.SnapshotID]uint64
}

// noteExclusive stores a report's measurement of each snapshot's exclusive data. The caller holds g.mu.
func (g *Governor) noteExclusive(v *state.Volume, r *pb.ReportSpaceRequest) {
	if len(r.GetExclusive()) == 0 || len(r.GetExclusive()) > state.MaxSnapshots {
		return
	}
	m := measured{stamp: r.GetSnapshotsStamp(), bytes: map[layout.SnapshotID]uint64{}}
	for _, s := range r.GetExclusive() {
		m.bytes[layout.SnapshotID(s.GetSnapshot())] = s.GetBytes()
	}
	g.exclusive[v.ID] = m
}

// forgetExclusive drops what was measured of branches without snapshots. The caller holds g.mu.
func (g *Governor) forgetExclusive(view *state.View) {
	maps.DeleteFunc(g.exclusive, func(id layout.VolumeID, _ measured) bool { return view.FrozenSeq(id) == 0 })
}

// Frees returns what removing a snapshot frees at once, and roughly what garbage collection frees later.
// The second result is the collector's measurement, or an estimate if that is out of date.
func (g *Governor) Frees(view *state.View, f *state.Frozen) (now, later uint64) {
	now, later = view.Frees(f)
	g.mu.Lock()
	m := g.exclusive[f.Volume]
	g.mu.Unlock()
	_, _, stamp := holders(view, f.Volume)
	if bytes, ok := m.bytes[f.ID]; ok && m.stamp == stamp {
		later = bytes - min(bytes, now)
	}
	return now, later
}
