package server

import (
	"context"

	"strake/meta/tenancy"
	"strake/proto/pb"
)

// clientLatency implements pb.ClientLatencyServer.
type clientLatency struct {
	pb.UnimplementedClientLatencyServer
	s *Server
}

// GetClientLatency implements pb.ClientLatencyServer.
func (c clientLatency) GetClientLatency(ctx context.Context, _ *pb.GetClientLatencyRequest) (*pb.GetClientLatencyReply, error) {
	view, err := c.s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	return c.s.leader.Objectives.Clients.Summary(c.s.store.Runtime.Now(), view, tenancy.Of(ctx)), nil
}
