package wire

import (
	"cmp"
	"slices"

	"strake/internal/layout"
	"strake/internal/qos"
	"strake/meta/state"
	"strake/proto/pb"
)

func GeometryOut(g layout.Geometry) *pb.Geometry {
	return &pb.Geometry{K: uint32(g.K), M: uint32(g.M)}
}

// volumeState returns a volume's state in one word.
func volumeState(v *state.Volume) string {
	switch {
	case v.Removed:
		return "removed"
	case v.Undecided != "":
		return "undecided"
	case v.Holder != 0 && v.Closed:
		return "open"
	case v.Holder != 0 || v.Unsealed > 0 || !v.Closed:
		return "recovering"
	}
	return "idle"
}

func VolumeOut(view *state.View, v *state.Volume) *pb.Volume {
	out := &pb.Volume{
		Id: uint64(v.ID), Tenant: v.Tenant, Name: v.Name, SizeBytes: v.SizeBytes, Geometry: GeometryOut(v.Geometry),
		Epoch: uint64(v.Epoch), HolderSession: uint64(v.Holder), Family: uint64(v.FamilyID()),
		Segments: v.Segments, StoredBytes: view.StoredByFamily(v), ReservedBytes: v.ReservedBytes,
		LiveBytes: v.Root.Live * layout.BlockSize, InheritedBytes: (v.Root.Live - min(v.Root.Live, v.Root.Own)) * layout.BlockSize,
		GarbageBytes: v.Garbage(), FrozenSeq: uint64(view.FrozenSeq(v.ID)), Flattening: v.Flattening,
		RootNumber: uint64(v.Root.Number), Covers: uint64(v.Root.Covers), Unsealed: v.Unsealed,
		State: volumeState(v), Undecided: v.Undecided, RemovedAtUnix: v.RemovedAtUnix,
		Snapshots: uint64(view.CountSnapshots(v.FamilyID())), Origin: uint64(v.Origin), Tier: uint32(v.Tier),
	}
	out.GeometryChangedAt, out.Reshaping = uint64(v.ReshapedAt), v.FormerSegments > 0
	if segments, bytes := view.Reshaping(v); segments > 0 {
		out.ReshapeBytes = max(bytes, layout.BlockSize)
	}
	if v.IsData() {
		index, _ := view.Volume(v.FileSystem.Of)
		out.HoldsFiles = !index.FileSystem.Cache
	}
	out.FileSystemBytes = v.FileSystem.Bytes
	if v.IsIndex() {
		for _, data := range view.DataVolumes(v.ID) {
			out.StoredBytes, out.ReservedBytes = out.StoredBytes+data.StoredBytes, out.ReservedBytes+data.ReservedBytes
		}
	}
	if origin, ok := view.SnapshotByID(v.Origin); ok {
		of, _ := view.Volume(origin.Volume)
		out.OriginName = layout.VolumeName{Tenant: of.Tenant, Volume: of.Name, Snapshot: origin.Name}.String()
	}
	AddQoS(out, view, v)
	for _, id := range view.FormerIDs(v) {
		out.FormerIds = append(out.FormerIds, uint64(id))
	}
	for _, l := range v.Losses {
		out.Losses = append(out.Losses, &pb.Loss{Epoch: uint64(l.Epoch), Cut: uint64(l.Cut), After: uint64(l.After), By: l.By, AtUnix: l.AtUnix})
	}
	if holder, ok := view.Session(v.Holder); ok {
		out.Holder = holder.Owner
	}
	return out
}

// AddQoS adds a volume's class and limit to its description.
func AddQoS(out *pb.Volume, view *state.View, v *state.Volume) {
	number, limit := view.QoSOf(v)
	class, _ := view.ClassByNumber(number)
	out.Class, out.ClassName, out.QosChanges = uint32(number), class.Name, view.VolumeQoSChanges()
	if !limit.IsZero() {
		out.Limit = RateOut(limit)
	}
}

func SealOut(s *state.Seal) *pb.Seal {
	out := &pb.Seal{Segment: uint64(s.Segment), FirstSeq: uint64(s.First), LastSeq: uint64(s.Last), Count: s.Count}
	for i := range s.Shards {
		out.Shards = append(out.Shards, ShardSealOut(&s.Shards[i]))
	}
	return out
}

func ShardSealOut(s *state.ShardSeal) *pb.ShardSeal {
	return &pb.ShardSeal{Count: s.Count, Length: uint64(s.Length), Digest: slices.Clone(s.Digest[:])}
}

// SegmentOut includes the seal only once the segment is sealed. The list that a root attached to
// an unsealed map segment is left out.
func SegmentOut(view *state.View, s *state.Segment) *pb.Segment {
	out := &pb.Segment{
		Id: uint64(s.ID), Volume: uint64(s.Volume), Epoch: uint64(s.Epoch), Geometry: GeometryOut(s.Geometry),
		ShardLength: uint64(s.ShardLength), Map: s.Map, Finalized: s.State == state.Finalized,
	}
	for _, p := range s.Placements {
		d, _ := view.Device(p.Device)
		out.Placements = append(out.Placements, &pb.Placement{Device: uint64(p.Device), Server: uint64(d.Server), Generation: uint32(p.Generation)})
	}
	if s.State == state.Sealed || s.State == state.Finalized {
		out.Seal = SealOut(&s.Seal)
	}
	if out.Finalized {
		out.Sound = uint32((s.Geometry.DataMask() | s.Geometry.ParityMask()) &^ s.Lost)
		out.Disputed = canBeSettled(view, s)
	}
	return out
}

func RootOut(r *state.Root) *pb.Root {
	return &pb.Root{Number: uint64(r.Number), Covers: uint64(r.Covers), Page: r.Page, LiveBlocks: r.Live, OwnBlocks: r.Own, MapBlocks: r.Pages}
}

func DeviceOut(d *state.Device) *pb.Device {
	return &pb.Device{
		Id: uint64(d.ID), Uuid: slices.Clone(d.UUID[:]), TotalBytes: d.Total, UsedBytes: d.Used, ReservedBytes: d.Reserved,
		Incarnation: uint64(d.Incarnation), Path: d.Path, State: d.State.String(), Tier: uint32(d.Tier),
	}
}

func SegmentIDsOut(list []layout.SegmentID) (out []uint64) {
	for _, id := range list {
		out = append(out, uint64(id))
	}
	return out
}

// SnapshotOut describes a snapshot from its record alone.
func SnapshotOut(view *state.View, f *state.Frozen) *pb.Snapshot {
	v, _ := view.Volume(f.Volume)
	size := cmp.Or(v.FileSystem.Bytes, f.SizeBytes)
	return &pb.Snapshot{Id: uint64(f.ID), Volume: uint64(f.Volume), Tenant: v.Tenant, VolumeName: v.Name, Name: f.Name,
		Kind: f.Kind.String(), Seq: uint64(f.Seq), Epoch: uint64(f.Epoch), SizeBytes: size, AtUnix: f.AtUnix,
		Holds: f.Holds, Digest: f.Digest, Blocks: f.Blocks, DigestV2: f.DigestV2, BlocksV2: f.BlocksV2,
		EvictedUrl: f.Evicted.URL, EvictedDigest: f.Evicted.Digest, EvictionEpoch: f.EvictionEpoch, RestoredDigest: f.Restored,
		RootNumber: uint64(f.Root.Number), Covers: uint64(f.Root.Covers)}
}

func ClassOut(r state.ClassRecord) *pb.QosClass {
	return &pb.QosClass{Number: uint32(r.Number), Name: r.Name, Reservation: &pb.Rate{Bytes: r.ReservedBytes, Ops: r.ReservedOps},
		Limit: &pb.Rate{Bytes: r.LimitBytes, Ops: r.LimitOps}, Weight: r.Weight, TargetNs: r.TargetNs, SloNs: r.SLONs, SloBytes: r.SLOBytes,
		Dscp: uint32(r.DSCP), Enforce: r.Enforce, Changed: r.Changed, Builtin: qos.IsBuiltin(r.Number)}
}

func ClassesOut(view *state.View) (list []*pb.QosClass) {
	for _, r := range view.Classes() {
		list = append(list, ClassOut(r))
	}
	return list
}

func RateOut(r qos.Rate) *pb.Rate { return &pb.Rate{Bytes: r.Bytes, Ops: r.Ops} }

// UserName returns the name by which users know a volume. For a data volume, that is its file system's.
func UserName(view *state.View, v *state.Volume) string {
	if index, ok := view.Volume(v.FileSystem.Of); ok {
		return index.FullName()
	}
	return v.FullName()
}

// Subject returns UserName with what it names: "volume NAME" or "file system NAME".
func Subject(view *state.View, v *state.Volume) string {
	if v.IsIndex() || v.IsData() {
		return "file system " + UserName(view, v)
	}
	return "volume " + v.FullName()
}
