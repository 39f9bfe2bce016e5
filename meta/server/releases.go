package server

import (
	"context"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/version"
	"strake/meta/fleet"
	"strake/meta/tenancy"
	"strake/proto/pb"
)

// checkRelease refuses a request that shows its sender to be older than release 0.6.0. Each error has the
// kind that makes those releases report it to their user.
func (s *Server) checkRelease(ctx context.Context, request any) error {
	const client = "this client"
	switch r := request.(type) {
	case fleet.LevelReport:
		// A chunk server exits if its registration is refused, and logs a refused heartbeat.
		if version.Level(r.GetNewestLevel()) < version.OldestPeerLevel {
			return version.ErrOldPeer(errs.Version, "this chunk server")
		}
	case *pb.OpenSessionRequest:
		// Releases 0.4.0 and 0.5.0 send the same request as 0.6.0, so only their first renewal reveals them.
		if !r.GetFollowsCompaction() {
			return version.ErrOldPeer(errs.Version, client)
		}
	case *pb.KeepSessionRequest:
		if r.GetRelease() == "" {
			return version.ErrOldPeer(s.renewalRefusal(ctx, r), client)
		}
	}
	return nil
}

// renewalRefusal returns the kind of error that refuses an old client's renewal. After Version, the client would
// retry in silence. After LeaseLost, it logs the error, fails its writers with it, and opens another session
// without a pause, so that kind must not be repeated. After PermissionDenied, release 0.3.0 and later ones retry
// slowly, and log the error once the session has expired.
func (s *Server) renewalRefusal(ctx context.Context, r *pb.KeepSessionRequest) errs.Kind {
	view := s.store.View()
	session, _ := view.Session(layout.SessionID(r.GetSession()))
	writes := session.Tenant == tenancy.Of(ctx) && len(view.Held(session.ID)) > 0
	cannotReopen := !r.GetFollowsCompaction()
	if writes || cannotReopen {
		return errs.LeaseLost
	}
	return errs.PermissionDenied
}
