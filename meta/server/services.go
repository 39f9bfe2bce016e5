package server

import (
	"google.golang.org/grpc"

	"strake/internal/files/filespb"
	"strake/internal/linkprobe"
	"strake/internal/pb/leafpb"
	"strake/internal/pb/linkpb"
	"strake/internal/pb/objectivepb"
	"strake/internal/pb/opspb"
	"strake/internal/pb/standbypb"
	"strake/internal/pb/witnesspb"
	"strake/meta/internal/annotation"
	"strake/meta/internal/leafhashes"
	"strake/meta/internal/tenancy"
	"strake/meta/internal/tokens"
	"strake/proto/pb"
)

// Register adds the services of a metadata server to a gRPC server that was made with
// [Server.Options]. The interceptors apply to all of them.
func (s *Server) Register(to grpc.ServiceRegistrar) {
	pb.RegisterMetaServer(to, s)
	pb.RegisterTiersServer(to, tiers{s: s})
	pb.RegisterVolumeQosServer(to, volumeQoS{s: s})
	pb.RegisterSpaceServer(to, spaceService{s: s})
	tenants := tenancy.NewService(s.store, s.audit, s.leader.Space.Garbage, s.leader.Shares.Traffic, s.issuer.CancelTokens)
	tenants.FilesHeld = s.names.HeldOfTenant
	pb.RegisterTenantsServer(to, tenants)
	pb.RegisterObjectivesServer(to, s.leader.Objectives)
	objectivepb.RegisterClientLatencyServer(to, clientLatency{s: s})
	pb.RegisterTrustServer(to, s.issuer)
	pb.RegisterIssuerServer(to, s.issuer)
	opspb.RegisterAccessServer(to, s.issuer)
	opspb.RegisterOperationsServer(to, operations{s: s})
	standbypb.RegisterStandbysServer(to, s.archiveJobs.Standbys)
	linkpb.RegisterLinksServer(to, &linkprobe.Responder{Policy: s.opts.Policy})
	witnesspb.RegisterWitnessServer(to, witness{s: s})
	pb.RegisterAnnotationsServer(to, &annotation.Service{Store: s.store})
	leafpb.RegisterLeafHashesServer(to, &leafhashes.Service{Store: s.store})
	pb.RegisterArchivesServer(to, archives{s.archiveJobs, s})
	filespb.RegisterFileSystemsServer(to, s.names)
	issuer := &tokens.Issuer{Store: s.store}
	if s.opts.Pool != nil {
		issuer.Credentials = s.opts.Pool.Policy().Credentials
	}
	pb.RegisterTokensServer(to, issuer)
}
