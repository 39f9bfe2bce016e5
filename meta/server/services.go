package server

import (
	"google.golang.org/grpc"

	"strake/meta/annotation"
	"strake/meta/leafhashes"
	"strake/meta/tenancy"
	"strake/proto/filespb"
	"strake/proto/linkprobe"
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
	pb.RegisterClientLatencyServer(to, clientLatency{s: s})
	pb.RegisterTrustServer(to, s.issuer)
	pb.RegisterIssuerServer(to, s.issuer)
	pb.RegisterAccessServer(to, s.issuer)
	pb.RegisterOperationsServer(to, operations{s: s})
	pb.RegisterStandbysServer(to, s.archiveJobs.Standbys)
	pb.RegisterLinksServer(to, &linkprobe.Responder{Policy: s.opts.Policy})
	pb.RegisterWitnessServer(to, witness{s: s})
	pb.RegisterAnnotationsServer(to, &annotation.Service{Store: s.store})
	pb.RegisterLeafHashesServer(to, &leafhashes.Service{Store: s.store})
	pb.RegisterArchivesServer(to, archives{s.archiveJobs, s})
	filespb.RegisterFileSystemsServer(to, s.names)
	issuer := &tokenIssuer{Store: s.store}
	if s.opts.Pool != nil {
		issuer.Credentials = s.opts.Pool.Policy().Credentials
	}
	pb.RegisterTokensServer(to, issuer)
	pb.RegisterPeersServer(to, peerService{s: s, tokens: issuer})
}
