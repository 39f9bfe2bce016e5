package server

import (
	"context"

	"strake/internal/errs"
	"strake/internal/network"
	"strake/internal/version"
	"strake/meta/fleet"
	"strake/meta/wire"
	"strake/proto/filespb"
	"strake/proto/pb"
)

// checkRelease refuses the requests of a chunk server or a client that is older than release 0.6.0. Each error has the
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
		if !r.GetFollowsCompaction() {
			return version.ErrOldPeer(errs.Version, client)
		}
	case *pb.KeepSessionRequest:
		// Releases 0.4.0 and 0.5.0 open a session as 0.6.0 does, so only their first renewal reveals them. After
		// LeaseLost they log the error, fail their writers, and open another session. That call and the others
		// on their connection are refused below.
		if r.GetRelease() == "" {
			if network.Caller(ctx).MarkOutdated() {
				s.opts.Logger.Warn("refused a client of a release before "+version.OldestPeerRelease, "peer", wire.CallerHost(ctx))
			}
			return version.ErrOldPeer(errs.LeaseLost, client)
		}
	case *filespb.GetFileSystemRequest:
		return nil // An old mount would repeat this call in silence. It reports the refusal of a volume.
	}
	if network.Caller(ctx).Outdated() {
		return version.ErrOldPeer(errs.Version, client)
	}
	return nil
}
