package pb

import (
	"cmp"
	"context"
	"strconv"

	"google.golang.org/grpc/metadata"
)

// The kinds and states of a Replica.
const (
	ReplicaOfVolume     = "volume"
	ReplicaOfFileSystem = "file-system"
	ReplicaOfRun        = "run"

	ReplicaCopying   = "copying"
	ReplicaFollowing = "following"
	ReplicaStopped   = "stopped"
	ReplicaPromoting = "promoting"
	ReplicaPromoted  = "promoted"
)

// MaxReplicas is the maximum number of replicas in a cell.
const MaxReplicas = 4096

// MaxCacheBytes bounds the cache of one name.
const MaxCacheBytes = 3 << 20

const standbyJobKey = "strake-standby-job"

// AsStandbyJob returns a context whose calls carry the token of a standby's job.
func AsStandbyJob(ctx context.Context, token uint64) context.Context {
	return metadata.AppendToOutgoingContext(ctx, standbyJobKey, strconv.FormatUint(token, 16))
}

// StandbyJobOf returns the token that an incoming call carries, or 0.
func StandbyJobOf(ctx context.Context) (token uint64) {
	if list := metadata.ValueFromIncomingContext(ctx, standbyJobKey); len(list) > 0 {
		token, _ = strconv.ParseUint(list[0], 16, 64)
	}
	return token
}

// IsAfter reports whether a step's snapshot was taken after another's, which may be nil. Within a cell, that does not depend on its clock.
func (s *Step) IsAfter(other *Step) bool {
	if s.GetSourceCell() == other.GetSourceCell() {
		return cmp.Or(cmp.Compare(s.GetSourceSnapshot(), other.GetSourceSnapshot()), cmp.Compare(s.GetTakenUnixNs(), other.GetTakenUnixNs())) > 0
	}
	return s.GetTakenUnixNs() > other.GetTakenUnixNs()
}

// IsPromoted reports whether a replica, which may be nil, has permanently stopped receiving steps.
func (r *Replica) IsPromoted() bool {
	return r.GetState() == ReplicaPromoting || r.GetState() == ReplicaPromoted
}
