package layout

import (
	"strings"
	"time"
)

// ScratchPrefix starts the name of a volume that a restore is filling.
const ScratchPrefix = "restoring."

// IsScratchVolume reports whether a volume's name, without its tenant, is that of a restore.
func IsScratchVolume(name string) bool { return strings.HasPrefix(name, ScratchPrefix) }

const scheduledLayout = "auto-20060102-150405"

// ScheduledSnapshot returns the name of the snapshot that a policy takes at a time.
func ScheduledSnapshot(at time.Time) string { return at.UTC().Format(scheduledLayout) }

// IsScheduledSnapshot reports whether a snapshot's name is one that a policy gives.
func IsScheduledSnapshot(name string) bool {
	at, err := time.Parse(scheduledLayout, name)
	return err == nil && ScheduledSnapshot(at) == name
}

// CheckpointPrefix starts the names of the volumes that hold checkpoints.
const CheckpointPrefix = "ckpt."

// ReservedFor says which part of strake finds its volumes by names like this one, or returns "".
func ReservedFor(name string) string {
	switch {
	case IsScratchVolume(name):
		return "restores"
	case strings.HasPrefix(name, CheckpointPrefix):
		return "checkpoints"
	case strings.HasPrefix(name, "fs-data."):
		return "file systems"
	}
	return ""
}
