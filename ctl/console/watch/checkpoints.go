package watch

import (
	"slices"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/logfilter"
)

// isOfCheckpoint reports whether a volume belongs to a checkpoint. A checkpoint has a volume for each rank,
// and one more. The console has a page for checkpoints, so its other lists leave those volumes out.

func isOfCheckpoint(volume string) bool {
	_, ok := layout.ParseCheckpointVolume(volume)
	return ok
}

func isCheckpointVolume(v client.VolumeInfo) bool { return isOfCheckpoint(v.Name) }
func isCheckpointEvent(e client.Event) bool       { return isOfCheckpoint(e.Volume) }

// isCheckpointCall reports whether an audit entry concerns a checkpoint's volume. It is false for a call
// that was denied.
func isCheckpointCall(e client.AuditEntry) bool {
	return e.Result != errs.PermissionDenied.String() && slices.ContainsFunc(logfilter.VolumesIn(e.Arguments), isOfCheckpoint)
}
