package sim

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"strake/client/simclient"
	"strake/e2e/sim/disk"
	"strake/internal/layout"
	"strake/meta/state"
	"strake/proto/pb"
	"strake/proto/stripe"
)

// serveLegacy converts the requests that simclient does not send as protocol messages.
func (t *term) serveLegacy(request any) (any, error) {
	if q, ok := request.(*simclient.OpenVolume); ok && q.Volume != 0 { // the API opens by name only
		v, err := t.m.view().Resolve(state.VolumeRef{ID: q.Volume})
		if err != nil {
			return nil, err
		}
		request = &simclient.OpenVolume{Name: v.Name}
	}
	reply, err := t.serve(legacyRequest(request))
	if err != nil {
		return nil, err
	}
	switch r := reply.(type) {
	case *pb.OpenSessionReply:
		return &simclient.Session{ID: layout.SessionID(r.Session), Cell: disk.CellID, TTL: sessionTTL}, nil
	case *pb.KeepSessionReply:
		kept := &simclient.Kept{Vacate: convertIDs[layout.SegmentID](r.Vacate)}
		for _, e := range r.Events {
			kept.Events = append(kept.Events, simclient.Event{ID: e.Id, Server: layout.ServerID(e.Server), Volume: layout.VolumeID(e.Volume), Barrier: e.Barrier})
		}
		return kept, nil
	case *pb.OpenVolumeReply:
		return legacyOpened(r), nil
	case *pb.GetVolumeReply:
		info := legacyVolume(r.Volume)
		return &info, nil
	case interface{ GetSegments() []*pb.Segment }:
		return &simclient.Segments{List: legacySegments(r.GetSegments())}, nil
	case *pb.AcquireLeaseReply:
		return &simclient.Granted{Epoch: layout.Epoch(r.Epoch), Clean: r.Clean, LastSeq: layout.Seq(r.LastSeq), Open: legacyOpened(r.Open)}, nil
	case *pb.RecordRootReply:
		return &simclient.Recorded{Retired: convertIDs[layout.SegmentID](r.Retired)}, nil
	case *pb.RequestMoveReply:
		return &simclient.Move{Granted: r.Granted, Retry: time.Duration(r.RetryMs) * time.Millisecond}, nil
	case *pb.OpenSnapshotReply:
		return &simclient.OpenedSnapshot{ID: layout.SnapshotID(r.Snapshot.Id), Volume: layout.VolumeID(r.Snapshot.Volume), Seq: layout.Seq(r.Snapshot.Seq), Open: legacyOpened(r.Open)}, nil
	}
	return &simclient.Kept{}, nil
}

func legacyRequest(request any) proto.Message {
	switch q := request.(type) {
	case *simclient.OpenSession:
		return &pb.OpenSessionRequest{Command: q.Command, Owner: q.Owner, Janitor: q.Janitor}
	case *simclient.KeepSession:
		return &pb.KeepSessionRequest{Session: uint64(q.Session), SeenEvent: q.Seen}
	case *simclient.CloseSession:
		return &pb.CloseSessionRequest{Session: uint64(q.Session)}
	case *simclient.OpenVolume:
		return &pb.OpenVolumeRequest{Name: q.Name}
	case *simclient.GetVolume:
		return &pb.GetVolumeRequest{Id: uint64(q.Volume)}
	case *simclient.GetSegments:
		return &pb.GetSegmentsRequest{Ids: convertIDs[uint64](q.IDs)}
	case *simclient.AcquireLease:
		return &pb.AcquireLeaseRequest{Command: q.Command, Session: uint64(q.Session), Volume: uint64(q.Volume), Name: q.Name, Force: q.Force}
	case *simclient.ReleaseLease:
		return &pb.ReleaseLeaseRequest{Command: q.Command, Session: uint64(q.Session), Volume: uint64(q.Volume), Epoch: uint64(q.Epoch), LastSeq: uint64(q.LastSeq)}
	case *simclient.AllocateSegments:
		return &pb.AllocateSegmentsRequest{Command: q.Command, Session: uint64(q.Session), Volume: uint64(q.Volume), Epoch: uint64(q.Epoch), Map: q.Map,
			Count: uint32(q.Count), ShardLength: uint64(q.Length), Urgent: q.Urgent, Cleaning: q.Clean, AvoidServers: convertIDs[uint64](q.Avoid)}
	case *simclient.SealSegments:
		return &pb.SealSegmentsRequest{Command: q.Command, Volume: uint64(q.Volume), Epoch: uint64(q.Epoch), Seals: legacySeals(q.Seals)}
	case *simclient.CloseEpoch:
		return &pb.CloseEpochRequest{Command: q.Command, Volume: uint64(q.Volume), Epoch: uint64(q.Epoch), Cut: uint64(q.Cut), Seals: legacySeals(q.Seals), Undecided: q.Undecided}
	case *simclient.RecordRoot:
		return &pb.RecordRootRequest{Command: q.Command, Volume: uint64(q.Volume), Epoch: uint64(q.Epoch), MapLists: legacySeals(q.Lists),
			Root:    &pb.Root{Number: uint64(q.Root.Number), Covers: uint64(q.Root.Covers), Page: q.Root.Page, LiveBlocks: q.Root.Live, OwnBlocks: q.Root.Own, MapBlocks: q.Root.Pages},
			Retired: convertIDs[uint64](q.Retired), RetiredMap: convertIDs[uint64](q.RetiredMap), Flat: q.Flat}
	case *simclient.RequestMove:
		return &pb.RequestMoveRequest{Session: uint64(q.Session), Volume: uint64(q.Volume), Epoch: uint64(q.Epoch), Server: uint64(q.Server)}
	case *simclient.ReportShard:
		return &pb.ReportShardsRequest{Reports: []*pb.ShardReport{badShard(q.Ref, q.Device, q.Kind)}}
	case *simclient.CreateSnapshot:
		return &pb.CreateSnapshotsRequest{Command: q.Command, Items: []*pb.CreateSnapshotsRequest_Item{{Volume: q.Volume, Name: q.Name}}}
	case *simclient.AnswerBarrier:
		return &pb.AnswerBarrierRequest{Session: uint64(q.Session), Volume: uint64(q.Volume), Barrier: q.Barrier, Epoch: uint64(q.Epoch), Seq: uint64(q.Seq)}
	case *simclient.OpenSnapshot:
		return &pb.OpenSnapshotRequest{Session: uint64(q.Session), Volume: q.Volume, Name: q.Name, Id: uint64(q.Snapshot)}
	case *simclient.RemoveSnapshot:
		return &pb.RemoveSnapshotRequest{Command: q.Command, Volume: q.Volume, Name: q.Name}
	case *simclient.CloseSnapshot:
		return &pb.CloseSnapshotRequest{Session: uint64(q.Session), Snapshot: uint64(q.Snapshot)}
	case *simclient.CloneVolume:
		return &pb.CloneVolumeRequest{Command: q.Command, Volume: q.Volume, Snapshot: q.Snapshot, ToName: q.To}
	case *simclient.RollbackVolume:
		return &pb.RollbackVolumeRequest{Command: q.Command, Volume: q.Volume, Snapshot: q.Snapshot}
	case *simclient.FlattenVolume:
		return &pb.FlattenVolumeRequest{Name: q.Volume}
	case *simclient.RemoveVolume:
		return &pb.RemoveVolumeRequest{Command: q.Command, Name: q.Volume, Now: true}
	}
	panic(fmt.Sprintf("unknown request %T", request))
}

func convertIDs[To, From ~uint64](ids []From) (out []To) {
	for _, id := range ids {
		out = append(out, To(id))
	}
	return out
}

func legacySeals(seals []stripe.Seal) (out []*pb.Seal) {
	for _, s := range seals {
		p := &pb.Seal{Segment: uint64(s.Segment), FirstSeq: uint64(s.First), LastSeq: uint64(s.Last), Count: s.Count}
		for _, sh := range s.Shards {
			p.Shards = append(p.Shards, &pb.ShardSeal{Count: sh.Count, Length: uint64(sh.Length), Digest: sh.Digest[:]})
		}
		out = append(out, p)
	}
	return out
}

func legacyVolume(v *pb.Volume) simclient.VolumeInfo {
	return simclient.VolumeInfo{ID: layout.VolumeID(v.Id), Name: v.Name, Blocks: layout.Blocks(int64(v.SizeBytes)), Geometry: geometryOf(v.Geometry), Epoch: layout.Epoch(v.Epoch),
		Holder: layout.SessionID(v.HolderSession), Branch: v.Origin != 0, Flattening: v.Flattening, Held: layout.Held{Newest: layout.Seq(v.FrozenSeq), Outlived: layout.Seq(v.OutlivedSeq)}}
}

func legacyOpened(o *pb.OpenVolumeReply) *simclient.Opened {
	out := &simclient.Opened{Volume: legacyVolume(o.Volume), Segments: legacySegments(o.Segments),
		Root: simclient.Root{Number: layout.RootNumber(o.Root.Number), Covers: layout.Seq(o.Root.Covers), Page: o.Root.Page}}
	for _, c := range o.Cuts {
		out.Cuts = append(out.Cuts, simclient.Cut{Before: layout.Epoch(c.BeforeEpoch), Seq: layout.Seq(c.Seq)})
	}
	for _, a := range o.Ancestors {
		out.Ancestors = append(out.Ancestors, simclient.Ancestor{Volume: layout.VolumeID(a.Volume), Limit: layout.Seq(a.Limit), Segments: legacySegments(a.Segments)})
	}
	return out
}

func legacySegments(list []*pb.Segment) (out []*simclient.Segment) {
	for _, g := range list {
		one := &simclient.Segment{ID: layout.SegmentID(g.Id), Volume: layout.VolumeID(g.Volume), Epoch: layout.Epoch(g.Epoch), Geometry: geometryOf(g.Geometry), Length: layout.ShardOffset(g.ShardLength), Map: g.Map}
		for _, p := range g.Placements {
			one.Shards = append(one.Shards, simclient.Place{Server: layout.ServerID(p.Server), Device: layout.DeviceID(p.Device), Generation: layout.Generation(p.Generation)})
		}
		if s := g.Seal; s != nil {
			one.Seal = &stripe.Seal{Segment: one.ID, First: layout.Seq(s.FirstSeq), Last: layout.Seq(s.LastSeq), Count: s.Count}
			for _, sh := range s.Shards {
				one.Seal.Shards = append(one.Seal.Shards, shardSealOf(sh))
			}
		}
		out = append(out, one)
	}
	return out
}
