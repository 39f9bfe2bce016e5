package archivejobs

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"strake/internal/layout"
	"strake/internal/retention"
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/meta/state/table"
)

const (
	// maxOwnSnapshots keeps a history within one row. Older snapshots drop out of the history, so retention
	// no longer removes them.
	maxOwnSnapshots = 6000
	maxFormerNames  = 64
)

// histories are keyed by familyKey for volumes, and by patternKey for patterns. A volume's history outlasts
// its policies.
const histories table.Table[history] = "policy-histories"

// history records the snapshots that policies have taken of a volume, and what retention must keep. A
// pattern's history uses only the last three fields.
type history struct {
	// Snapshots lists the snapshots that policies have taken and that still exist, oldest first.
	Snapshots []layout.SnapshotID `cbor:"1,keyasint,omitempty"`
	// Checked is the newest examined snapshot whose name looks like that of a scheduled snapshot. It was
	// added to Snapshots, or found to be a user's.
	Checked layout.SnapshotID `cbor:"2,keyasint,omitempty"`
	// PeriodUnix is the start of the last period that got a snapshot. Removing that snapshot does not
	// trigger another one in the same period. Otherwise a user could trigger enough snapshots to make the
	// older archives expire.
	PeriodUnix int64 `cbor:"3,keyasint,omitempty"`
	// FormerNames are the volume's earlier names, under which archives may remain.
	FormerNames []string `cbor:"4,keyasint,omitempty"`

	// KeptUpTo is the newest snapshot that retention must not delete. All older snapshots and their
	// archives are protected too.
	KeptUpTo layout.SnapshotID `cbor:"5,keyasint,omitempty"`
	// Restoration is the value of View.Restoration when the history was stored.
	Restoration uint64 `cbor:"6,keyasint,omitempty"`
	// NewlyPlain says that the policy has no encryption key, and that no review (see stores.go) has yet
	// confirmed that its store has no encrypted archives.
	NewlyPlain bool `cbor:"7,keyasint,omitempty"`
}

const familyPrefix, patternPrefix = "volume/", "pattern/"

func familyKey(family layout.VolumeID) string { return fmt.Sprint(familyPrefix, uint64(family)) }
func patternKey(policyKey string) string      { return patternPrefix + policyKey }

func (p policy) historyKey() string {
	if p.isPattern() {
		return patternKey(p.key())
	}
	return familyKey(p.Family)
}

// patternHistoryKey returns the key for the pattern that a policy is a copy of. If the policy is not a
// copy, the key matches no history.
func (p policy) patternHistoryKey() string {
	if strings.Contains(p.From, "/") {
		return patternKey(p.From)
	}
	return patternKey(policyKey("", p.From))
}

// storedHistory returns the history stored under key. A metadata restore may have brought back a retention
// that had since been raised or removed, so after a restore the history keeps all earlier snapshots.
// Snapshots from before a restore have IDs below that restore's Restoration value.
func storedHistory(view *state.View, key string) history {
	h, exists := histories.Get(view, key)
	if exists && h.Restoration != view.Restoration() {
		h.KeptUpTo = layout.SnapshotID(view.Restoration())
	}
	h.Restoration = view.Restoration()
	return h
}

// historyOf returns a volume's current history. had is the policy that the volume has had since the history
// was stored, and may be none. Snapshots that are newer than the history count if they are on that policy's
// schedule: they were taken by a leader of an earlier release, or by a leader that failed before it could
// record them.
func historyOf(view *state.View, v *state.Volume, had policy) history {
	h := storedHistory(view, familyKey(v.FamilyID()))
	recorded := h.Snapshots
	h.Snapshots = nil
	for f := range snapshotsOfFamily(view, v.FamilyID()) {
		if _, own := slices.BinarySearch(recorded, f.ID); own {
			h.Snapshots = append(h.Snapshots, f.ID)
		}
		if f.ID <= h.Checked || !layout.IsScheduledSnapshot(f.Name) {
			continue
		}
		h.Checked = f.ID
		start, ok := retention.OnSchedule(f.Name, time.Unix(int64(f.AtUnix), 0), had.Every)
		if ok && f.Kind == state.PlainSnapshot && start.Unix() > h.PeriodUnix {
			h.add(f.ID, start)
		}
	}
	return h
}

// disownSnapshots records that no policy has taken a volume's snapshots, whatever their names are.
func disownSnapshots(tx *consensus.Tx, family layout.VolumeID) {
	h := storedHistory(tx.View, familyKey(family))
	for f := range snapshotsOfFamily(tx.View, family) {
		h.Checked = max(h.Checked, f.ID)
	}
	histories.Put(tx, familyKey(family), h)
}

// add records the snapshot of the period that begins at start.
func (h *history) add(id layout.SnapshotID, start time.Time) {
	if i, known := slices.BinarySearch(h.Snapshots, id); !known {
		h.Snapshots = slices.Insert(h.Snapshots, i, id)
	}
	h.Snapshots, h.PeriodUnix = h.Snapshots[max(len(h.Snapshots)-maxOwnSnapshots, 0):], start.Unix()
}

// newest returns the last snapshot that a policy has taken and that still exists. It is zero if there is none.
func (h history) newest(view *state.View) (f state.Frozen) {
	if len(h.Snapshots) > 0 {
		f, _ = view.SnapshotByID(h.Snapshots[len(h.Snapshots)-1])
	}
	return f
}

// isDue reports whether a policy has yet to take the snapshot of the current period.
func (h history) isDue(p policy, now time.Time) bool {
	return p.Every > 0 && (h.PeriodUnix < now.Truncate(p.Every).Unix() || h.PeriodUnix > now.Unix())
}

// shortensHistoryOf reports whether p has a shorter period than old, and keeps too few snapshots or
// archives to cover the same span of time.
func (p policy) shortensHistoryOf(old policy) bool {
	if p.Every == 0 || p.Every >= old.Every {
		return false
	}
	tooFew := func(now, before int) bool {
		return float64(now)*p.Every.Seconds() < float64(before)*old.Every.Seconds()
	}
	now, before := p.rule(), old.rule()
	return tooFew(now.Snapshots, before.Snapshots) ||
		p.URL != "" && old.URL != "" && tooFew(max(now.Snapshots, now.Archives), max(before.Snapshots, before.Archives))
}

// afterUnpreviewedChange returns the history of a volume whose policy changes without an administrator
// having previewed what retention would delete. If the new policy keeps less, the existing snapshots and
// archives are protected (I2 in doc.go).
func (h history) afterUnpreviewedChange(old, next policy) history {
	if !next.rule().KeepsSnapshotsOf(old.rule()) || !next.rule().KeepsArchivesOf(old.rule()) || next.shortensHistoryOf(old) {
		h.KeptUpTo = max(h.KeptUpTo, h.Checked)
	}
	h.NewlyPlain = next.KeyFile == "" && (h.NewlyPlain || old.KeyFile != "")
	return h
}

// historyOf returns the history that a volume has under the policy that is being set.
func (s *setRequest) historyOf(view *state.View, v *state.Volume) history {
	old, h := effectivePolicy(view, s.before, v)
	if _, recorded := histories.Get(view, familyKey(v.FamilyID())); !recorded && old.Every == 0 {
		h = historyOf(view, v, s.policy) // an earlier release has removed the policy that took its snapshots
	}
	if old.Every == 0 && len(h.Snapshots) == 0 && h.PeriodUnix != 0 {
		h.KeptUpTo = max(h.KeptUpTo, h.Checked) // a preview that cannot list the store sees no sign of the earlier archives
	}
	if s.Every > 0 && int64(h.newest(view).AtUnix) < h.PeriodUnix {
		h.PeriodUnix = 0 // the last snapshot was removed, and a new policy should not wait a period for its first
	}
	next := s.afterPreviewedChange(view, old, h)
	if s.isPattern() {
		next.NewlyPlain = h.afterUnpreviewedChange(old, s.policy).NewlyPlain // the pattern's own history records this change for its copies
	}
	return next
}

// historyOfPattern is historyOf for the pattern itself.
func (s *setRequest) historyOfPattern(view *state.View) history {
	old, _ := policies.Get(view, s.key())
	h := s.afterPreviewedChange(view, old, storedHistory(view, patternKey(s.key())))
	if !s.Checkpoints {
		h.KeptUpTo = 0 // each of its volumes has its own KeptUpTo
	}
	return h
}

// afterPreviewedChange is like afterUnpreviewedChange, but for a change whose effect an administrator could
// see. What KeptUpTo protected before stays protected unless the call sets adopt, which subjects it to
// retention, so that setting the same policy again never deletes anything.
func (s *setRequest) afterPreviewedChange(view *state.View, old policy, h history) history {
	if s.adopt {
		h.KeptUpTo = 0
	} else if s.shortensHistoryOf(old) { // a preview shows only what the first job deletes
		h.KeptUpTo = max(h.KeptUpTo, h.Checked)
	}
	wasPlain := old.isPlain() && !old.Unencrypted && old.storeID() == s.storeID() &&
		!h.NewlyPlain && !storedHistory(view, old.patternHistoryKey()).NewlyPlain
	h.NewlyPlain = s.isPlain() && !wasPlain
	return h
}
