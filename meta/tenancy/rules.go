package tenancy

import (
	"google.golang.org/protobuf/proto"

	"strake/internal/errs"
	"strake/proto/pb"
	"strake/proto/rpcpolicy"
)

// check applies checks to a confined caller's request. Each may narrow the request, or answer it.
func (c *call) check(checks rpcpolicy.Checks, request proto.Message) error {
	for _, rule := range [...]struct {
		check rpcpolicy.Checks
		apply func(*call, proto.Message) error
	}{
		{rpcpolicy.OwnVolume, ownVolume}, {rpcpolicy.OwnTenant, ownTenant}, {rpcpolicy.OwnJob, ownJob},
		{rpcpolicy.ByRequest, byRequest}, {rpcpolicy.OwnSession, ownSession}, {rpcpolicy.GrantedJob, grantedJob},
	} {
		if checks&rule.check == 0 {
			continue
		}
		if err := rule.apply(c, request); err != nil {
			return err
		}
	}
	return nil
}

func byRequest(c *call, request proto.Message) error {
	switch r := request.(type) {
	case *pb.CreateVolumeRequest:
		return c.createVolume(r)
	case *pb.SetGeometryRequest:
		return c.checkGeometry(r.K, r.M)
	case *pb.ListVolumesRequest:
		return c.listVolumes(r)
	case *pb.MarkTagReadyRequest:
		return c.markTagReady(r)
	case *pb.ListSnapshotsRequest:
		return c.listSnapshots(r)
	case *pb.GetSnapshotRequest:
		return c.getSnapshot(r)
	case *pb.OpenSnapshotRequest:
		return c.openSnapshot(r)
	case *pb.CloneVolumeRequest:
		return c.cloneVolume(r)
	case *pb.SealSegmentsRequest:
		return c.sealSegments(r)
	case *pb.CloseEpochRequest:
		return c.closeEpoch(r)
	case *pb.RecordRootRequest:
		return c.recordRoot(r)
	case *pb.GetSegmentsRequest:
		return c.getSegments(r)
	case *pb.ReportShardsRequest:
		return c.reportShards(r)
	case *pb.ReserveRequest:
		return c.reserve(r)
	case *pb.SetVolumeQosRequest:
		return c.setVolumeQoS(r)
	case *pb.GetVolumeSharesRequest:
		return c.getVolumeShares(r)
	case *pb.GetTagLeavesRequest:
		return c.readTag(r.Snapshot)
	case *pb.AnnounceRequest:
		return c.readTag(r.Snapshot)
	case *pb.StagingRequest:
		return c.stageTag(r)
	}
	return errs.New(errs.Internal, "", "there is no tenant check for a %T", request)
}
