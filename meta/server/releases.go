package server

import (
	"strake/internal/errs"
	"strake/internal/formatlevel"
	"strake/meta/internal/fleet"
	"strake/proto/pb"
)

// checkRelease refuses a request that shows its sender to be older than release 0.6.0. Each error has the
// kind that makes those releases report it to their user.
func checkRelease(request any) error {
	const client = "this client"
	switch r := request.(type) {
	case fleet.LevelReport:
		// A chunk server exits if its registration is refused, and logs a refused heartbeat.
		if formatlevel.Level(r.GetNewestLevel()) < formatlevel.OldestPeer {
			return formatlevel.ErrOldPeer(errs.Version, "this chunk server")
		}
	case *pb.OpenSessionRequest:
		// Releases 0.4.0 and 0.5.0 send the same request as 0.6.0, so only their first renewal reveals them.
		if !r.GetFollowsCompaction() {
			return formatlevel.ErrOldPeer(errs.Version, client)
		}
	case *pb.KeepSessionRequest:
		// Clients retry a renewal in silence after an error of kind Version. After LeaseLost they stop their
		// writers, and open another session at once. That suits only those whose OpenSession is refused.
		if !r.GetFollowsCompaction() && r.GetRelease() == "" {
			return formatlevel.ErrOldPeer(errs.LeaseLost, client)
		}
		if r.GetRelease() == "" {
			return formatlevel.ErrOldPeer(errs.PermissionDenied, client)
		}
	}
	return nil
}
