package rpc

import (
	"context"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	api "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"strake/internal/errs"
	"strake/internal/network"
	"strake/proto/pb"
)

// The services of the standard health protocol (grpc.health.v1) that a daemon answers for.
const (
	// Alive means that the process responds. A process that does not respond may be restarted.
	Alive = ""
	// Ready means that the daemon has joined its cell and serves. One that is not ready may
	// be waiting for its peers, so a restart would not help.
	Ready = "ready"
)

// reasonKey names the trailer that says why a daemon is not ready.
const reasonKey = "strake-reason-bin"

// RegisterHealth adds the health service to a gRPC server. Each check calls ready, which
// must return within about a second: nil if the daemon serves, or the reason why not.
func RegisterHealth(g grpc.ServiceRegistrar, ready func() error) {
	api.RegisterHealthServer(g, &healthServer{ready: ready})
}

type healthServer struct {
	api.UnimplementedHealthServer
	ready func() error
}

// Check implements the standard service.
func (s *healthServer) Check(ctx context.Context, r *api.HealthCheckRequest) (*api.HealthCheckResponse, error) {
	switch r.GetService() {
	case Alive:
	case Ready:
		if err := s.ready(); err != nil {
			_ = grpc.SetTrailer(ctx, metadata.Pairs(reasonKey, err.Error())) // the reply is valid without it
			return &api.HealthCheckResponse{Status: api.HealthCheckResponse_NOT_SERVING}, nil
		}
	default:
		return nil, status.Errorf(codes.NotFound, "no service %q, there are %q and %q", r.GetService(), Alive, Ready)
	}
	return &api.HealthCheckResponse{Status: api.HealthCheckResponse_SERVING}, nil
}

// CheckHealth returns nil if the daemon at HOST:PORT is Alive or Ready. Errors: Unavailable
// when it does not serve or cannot be reached, and those of ctx.
func CheckHealth(ctx context.Context, policy network.Policy, addr, service string) error {
	conn, err := grpc.NewClient("passthrough:///"+addr, policy.DialOptions()...)
	if err != nil {
		return errs.As(err, errs.InvalidArgument, "ask %s", addr)
	}
	defer conn.Close()
	var trailer metadata.MD
	r, err := api.NewHealthClient(conn).Check(ctx, &api.HealthCheckRequest{Service: service}, grpc.Trailer(&trailer))
	if err != nil {
		return errs.Wrap(pb.FromStatus(err), "ask %s", addr)
	}
	if r.GetStatus() != api.HealthCheckResponse_SERVING {
		return errs.New(errs.Unavailable, "ask "+addr, "%s", strings.Join(append([]string{"it is running but not ready"}, trailer.Get(reasonKey)...), ": "))
	}
	return nil
}
