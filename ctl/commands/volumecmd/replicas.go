package volumecmd

import (
	"strake/client"
	"strake/ctl/activity"
	"strake/proto/pb"
)

// listedVolume is a row of volume ls.
type listedVolume struct {
	client.VolumeInfo
	// Standby says that the volume is a standby's replica, which cannot be written until it is promoted.
	Standby bool `json:"standby,omitempty"`
}

// markReplicas returns the rows of a list of volumes.
func markReplicas(list []client.VolumeInfo, replicas []activity.Replica) []listedVolume {
	isReplica := map[string]bool{}
	for _, r := range replicas {
		// An entry without a Kind has no replica yet, so a volume of that name is an ordinary local volume.
		hasVolume := r.Kind == pb.ReplicaOfVolume || r.Kind == pb.ReplicaOfFileSystem
		if hasVolume && r.State != pb.ReplicaPromoted {
			isReplica[r.Name] = true
		}
	}
	rows := make([]listedVolume, len(list))
	for i, v := range list {
		rows[i] = listedVolume{VolumeInfo: v, Standby: isReplica[v.Name]}
	}
	return rows
}

// stateColumn returns the state for the table. A state that needs attention takes precedence over the mark of a replica.
func (v listedVolume) stateColumn() string {
	if v.Standby && (v.State == "idle" || v.State == "open") {
		return "standby"
	}
	return v.State
}
