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
