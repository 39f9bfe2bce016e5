package layout

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// ScratchPrefix starts the name of a volume that a restore is filling.
const ScratchPrefix = "restoring."

// IsScratchVolume reports whether a volume's name, without its tenant, is that of a restore.
func IsScratchVolume(name string) bool { return strings.HasPrefix(name, ScratchPrefix) }

const scheduledLayout = "auto-20060102-150405"

// ScheduledSnapshot returns the name of the snapshot that a policy takes at the given time.
func ScheduledSnapshot(at time.Time) string { return at.UTC().Format(scheduledLayout) }

// ScheduledTime is the inverse of ScheduledSnapshot. It reports false for a name of any other form.
func ScheduledTime(name string) (time.Time, bool) {
	at, err := time.Parse(scheduledLayout, name)
	return at, err == nil && ScheduledSnapshot(at) == name
}

// IsScheduledSnapshot reports whether a snapshot's name has the form that policies use. A user can choose
// such a name too.
func IsScheduledSnapshot(name string) bool {
	_, ok := ScheduledTime(name)
	return ok
}

// CheckpointPrefix starts the names of the volumes that hold checkpoints.
const CheckpointPrefix = "ckpt."

// CheckpointStem returns the start of the names of a run's volumes. It abbreviates a long name.
func CheckpointStem(run string) string {
	const abbreviated = 24
	if len(run) >= abbreviated {
		sum := sha256.Sum256([]byte(run))
		run = fmt.Sprintf("%s-%x", run[:abbreviated-11], sum[:5])
	}
	return CheckpointPrefix + run
}

// ReservedFor returns the feature of strake for which a volume name's prefix is reserved, or "".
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

// CheckpointVolume is the parsed name of a volume that holds the manifest or one rank of a checkpoint.
type CheckpointVolume struct {
	Save   string // the name of the manifest's volume
	Prefix string // of all volumes of the run
	Run    string // without its tenant; a long name is abbreviated
	Step   int64
	IsRank bool
}

var checkpointVolume = regexp.MustCompile(`^(((?:[^/@]+/)?ckpt\.([^@]+))\.s([0-9]{1,15})\.[0-9a-f]{8})(\.r[0-9]{1,6})?$`)

// ParseCheckpointVolume parses [TENANT/]ckpt.RUN.sSTEP.NONCE[.rRANK].
func ParseCheckpointVolume(name string) (v CheckpointVolume, ok bool) {
	m := checkpointVolume.FindStringSubmatch(name)
	if m == nil {
		return v, false
	}
	step, err := strconv.ParseInt(m[4], 10, 64)
	return CheckpointVolume{Save: m[1], Prefix: m[2], Run: m[3], Step: step, IsRank: m[5] != ""}, err == nil
}
