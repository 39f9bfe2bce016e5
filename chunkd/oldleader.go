package chunkd

import (
	"bytes"
	"context"
	"slices"

	"strake/internal/errs"
	"strake/proto/pb"
)

// checkWithOldLeader stands in for CheckDevices during a rolling upgrade, while the leader
// lacks that call. It uses the leader's list of servers to detect and refuse stale copies and unmounted
// drives, but it cannot move a device between servers.
func checkWithOldLeader(ctx context.Context, m pb.MetaClient, req *pb.CheckDevicesRequest) (*pb.CheckDevicesReply, error) {
	list, err := m.ListServers(ctx, &pb.ListServersRequest{})
	if err != nil && errs.KindOf(pb.FromStatus(err)) != errs.Version { // the registration finds incompatible versions
		return nil, err
	}
	servers := list.GetServers()
	reply := &pb.CheckDevicesReply{}
	for _, d := range req.Devices {
		here := slices.ContainsFunc(servers, func(s *pb.Server) bool { return s.DataAddress == req.DataAddress && bytes.Equal(s.Uuid, d.ServerUuid) })
		if reply.ServerUuid == nil || here {
			reply.ServerUuid = d.ServerUuid
		}
	}
	for _, d := range req.Devices {
		verdict := &pb.DeviceVerdict{}
		if err := refusalFromList(servers, req, d, reply.ServerUuid); err != nil {
			verdict.Refusal = &pb.ErrorDetail{Kind: uint32(err.Kind), Message: err.Error(), Hint: err.Hint}
		}
		reply.Devices = append(reply.Devices, verdict)
	}
	return reply, nil
}

func refusalFromList(servers []*pb.Server, req *pb.CheckDevicesRequest, d *pb.FoundDevice, identity []byte) *errs.Error {
	op := "use " + d.Path
	if d.Uuid != nil && !bytes.Equal(d.ServerUuid, identity) {
		return errs.New(errs.Version, op, "it belongs to another server, and the metadata leader is too old to move it").
			WithHint("upgrade the metadata servers, then restart this server")
	}
	for _, s := range servers {
		same := s.DataAddress == req.DataAddress || bytes.Equal(s.Uuid, identity)
		for _, known := range s.Devices {
			switch {
			case bytes.Equal(known.Uuid, d.Uuid) && d.Incarnation < known.Incarnation:
				return errs.New(errs.Conflict, op, "it is a stale copy of device %d: it has incarnation %d, and incarnation %d ran at %s", known.Id, d.Incarnation, known.Incarnation, s.DataAddress).
					WithHint("keep this directory unchanged, and start the server on the drive that was used last")
			case d.Uuid == nil && !req.AllowFormat && same && known.Path == d.Path && known.State != "dead":
				return errs.New(errs.Conflict, op, "no device was found in it, but device %d was there: is its drive mounted?", known.Id).
					WithHint("mount the drive and start the server again; to format a replacement drive, start it once with --allow-format")
			}
		}
	}
	return nil
}
