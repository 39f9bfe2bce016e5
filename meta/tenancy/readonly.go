package tenancy

import (
	"context"

	"strake/internal/identity"
	"strake/internal/layout"
	"strake/meta/state"
	"strake/proto/pb"
)

// checkReadOnly checks the request of a read-only caller, since package rpc checks only the method. A
// read-only caller must not use a writer's session, with which it could get a token to write, or end that
// writer's leases.
func checkReadOnly(ctx context.Context, view func() *state.View, request any) error {
	caller := identity.FromContext(ctx)
	if !caller.ReadOnly {
		return nil
	}
	switch r := request.(type) {
	case *pb.RebalanceRequest:
		if r.GetChange() != pb.RebalanceRequest_NONE {
			return identity.ErrReadOnly(caller)
		}
	case interface{ GetSession() uint64 }:
		if s, open := view().Session(layout.SessionID(r.GetSession())); open && !s.ReadOnly {
			return identity.ErrReadOnly(caller)
		}
	}
	return nil
}
