package server

import (
	"context"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

const maxSegmentIDs = 1024

// AllocateSegments implements pb.MetaServer.
func (s *Server) AllocateSegments(ctx context.Context, r *pb.AllocateSegmentsRequest) (*pb.AllocateSegmentsReply, error) {
	ids, width, err := s.leader.Allocator.Allocate(ctx, r)
	if err != nil {
		return nil, s.leader.Space.WithEmergencyHint(s.store.View(), layout.VolumeID(r.GetVolume()), err)
	}
	view, reply := s.store.View(), &pb.AllocateSegmentsReply{Width: uint32(width)}
	reply.Segments, reply.Servers = s.located(view, existing(view, ids))
	return reply, nil
}

// GetSegments implements pb.MetaServer. Segments that are gone are left out.
func (s *Server) GetSegments(ctx context.Context, r *pb.GetSegmentsRequest) (*pb.GetSegmentsReply, error) {
	if len(r.GetIds()) > maxSegmentIDs {
		return nil, errs.New(errs.TooLarge, "get segments", "%d ids, at most %d", len(r.GetIds()), maxSegmentIDs)
	}
	if _, err := s.store.Read(ctx); err != nil {
		return nil, err
	}
	var list []state.Segment
	view := s.leader.Alive.AwaitReadable(ctx, s.store.View, func(v *state.View) []state.Segment {
		list = existing(v, wire.SegmentIDsIn(r.GetIds()))
		return list
	})
	reply := &pb.GetSegmentsReply{}
	reply.Segments, reply.Servers = s.located(view, list)
	return reply, nil
}

// ListSegments implements pb.MetaServer. Segments whose shards are being created or deleted are left out.
func (s *Server) ListSegments(ctx context.Context, r *pb.ListSegmentsRequest) (*pb.ListSegmentsReply, error) {
	view, err := s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	id := layout.VolumeID(r.GetVolume())
	v, ok := view.Volume(id)
	if !ok {
		return nil, errs.New(errs.NotFound, "list segments", "volume %d does not exist", id)
	}
	page, more := view.StoredOfVolume(id, layout.SegmentID(r.GetAfter()), pageOf(r.GetMost()))
	origin, _ := view.SnapshotByID(v.Origin)
	reply := &pb.ListSegmentsReply{More: more, OriginVolume: uint64(origin.Volume), OriginSeq: uint64(origin.Seq)}
	reply.Segments, reply.Servers = s.located(view, page)
	return reply, nil
}

// existing looks segments up, and skips those that are gone.
func existing(view *state.View, ids []layout.SegmentID) (list []state.Segment) {
	for _, id := range ids {
		if seg, ok := view.Segment(id); ok {
			list = append(list, seg)
		}
	}
	return list
}

// located converts segments, and returns the addresses of the servers that hold them.
func (s *Server) located(view *state.View, segments []state.Segment) ([]*pb.Segment, []*pb.ServerAddress) {
	var list []*pb.Segment
	seen := map[uint64]bool{}
	var servers []*pb.ServerAddress
	for i := range segments {
		seg := wire.SegmentOut(view, &segments[i])
		list = append(list, seg)
		for _, p := range seg.Placements {
			if seen[p.Server] {
				continue
			}
			seen[p.Server] = true
			if srv, ok := view.Server(layout.ServerID(p.Server)); ok {
				servers = append(servers, s.addressOut(&srv))
			}
		}
	}
	return list, servers
}

func (s *Server) addressOut(srv *state.Server) *pb.ServerAddress {
	return &pb.ServerAddress{
		Server: uint64(srv.ID), DataAddress: srv.DataAddress, ControlAddress: srv.ControlAddress,
		Up: srv.Up && s.leader.Alive.Up(srv.ID),
	}
}

func (s *Server) openOut(view *state.View, o *state.OpenVolume) *pb.OpenVolumeReply {
	out := &pb.OpenVolumeReply{Volume: wire.VolumeOut(view, &o.Volume), Root: wire.RootOut(&o.Volume.Root)}
	for _, c := range o.Cuts {
		out.Cuts = append(out.Cuts, &pb.Cut{BeforeEpoch: uint64(c.Before), Seq: uint64(c.Seq)})
	}
	all := o.Segments
	for _, a := range o.Ancestors {
		all = append(all[:len(all):len(all)], a.Segments...)
	}
	list, servers := s.located(view, all)
	out.Servers, out.Segments = servers, list[:len(o.Segments)]
	list = list[len(o.Segments):]
	for _, a := range o.Ancestors {
		out.Ancestors = append(out.Ancestors, &pb.Ancestor{Volume: uint64(a.Volume), Limit: uint64(a.Limit), Segments: list[:len(a.Segments)]})
		list = list[len(a.Segments):]
	}
	return out
}
