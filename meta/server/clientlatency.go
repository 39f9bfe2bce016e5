package server

import (
	"context"

	"strake/internal/pb/objectivepb"
	"strake/meta/internal/tenancy"
)

// clientLatency implements objectivepb.ClientLatencyServer.
type clientLatency struct {
	objectivepb.UnimplementedClientLatencyServer
	s *Server
}

// GetClientLatency implements objectivepb.ClientLatencyServer.
func (c clientLatency) GetClientLatency(ctx context.Context, _ *objectivepb.GetClientLatencyRequest) (*objectivepb.GetClientLatencyReply, error) {
	view, err := c.s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	return c.s.leader.Objectives.Clients.Summary(c.s.store.Runtime.Now(), view, tenancy.Of(ctx)), nil
}
