package retention

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Calendar holds a number for each of hours, days, weeks, months and years.
type Calendar [5]int

// Rule is what a policy keeps. The zero value keeps everything.
type Rule struct {
	// Store identifies where the archives are. It is empty if the policy makes none.
	Store string
	// Snapshots is the number of snapshots that stay on flash; 0 keeps all of them.
	Snapshots int
	// Archives is the number of newest archives that stay, if it is more than Snapshots.
	Archives int
	// Calendar is the number of periods whose last archive is also kept.
	Calendar Calendar
}

func (r Rule) newest() int { return max(r.Snapshots, r.Archives) }

func (r Rule) keepsAllArchives() bool { return r.newest() == 0 && r.Calendar == Calendar{} }

// ArchivesText describes which archives the rule keeps, such as "48, 7 daily".
func (r Rule) ArchivesText() string {
	var parts []string
	if r.newest() > 0 {
		parts = append(parts, strconv.Itoa(r.newest()))
	}
	for i, period := range [...]string{"hourly", "daily", "weekly", "monthly", "yearly"} {
		if r.Calendar[i] > 0 {
			parts = append(parts, strconv.Itoa(r.Calendar[i])+" "+period)
		}
	}
	return cmp.Or(strings.Join(parts, ", "), "all")
}

// KeepsSnapshotsOf reports whether r keeps every snapshot that old keeps. A rule with a store keeps a snapshot until it is archived.
func (r Rule) KeepsSnapshotsOf(old Rule) bool {
	return r.Snapshots == 0 || old.Snapshots > 0 && r.Snapshots >= old.Snapshots && (r.Store != "" || old.Store == "")
}

// KeepsArchivesOf reports whether r keeps every archive that old keeps. That includes all archives in other stores than its own.
func (r Rule) KeepsArchivesOf(old Rule) bool {
	if r.Store == "" || r.keepsAllArchives() {
		return true
	}
	if r.Store != old.Store || old.keepsAllArchives() {
		return false
	}
	for i, n := range r.Calendar {
		if n < old.Calendar[i] {
			return false
		}
	}
	return r.newest() >= old.newest()
}

// Expired returns the archives that a rule does not keep. Both lists are oldest first. describe returns when an archive's
// snapshot was taken, and whether the archive is damaged. Only periods with an intact archive count, so a
// gap in the backups does not expire any archive.
func Expired[A any](r Rule, list []A, describe func(A) (taken time.Time, damaged bool)) (expired []A) {
	if r.keepsAllArchives() {
		return nil
	}
	newest, left := r.newest(), r.Calendar
	var last [len(left)]time.Time
	for _, a := range slices.Backward(list) {
		taken, damaged := describe(a)
		keep := newest > 0
		newest--
		for i, start := range periodsOf(taken) {
			if left[i] > 0 && !start.Equal(last[i]) && !damaged {
				keep, last[i], left[i] = true, start, left[i]-1
			}
		}
		if !keep {
			expired = append(expired, a)
		}
	}
	slices.Reverse(expired)
	return expired
}

// periodsOf returns the start of a time's hour, day, week, month and year, in UTC. A week starts on Monday.
func periodsOf(t time.Time) [len(Calendar{})]time.Time {
	const day = 24 * time.Hour
	t = t.UTC()
	return [...]time.Time{t.Truncate(time.Hour), t.Truncate(day), t.Truncate(7 * day),
		time.Date(t.Year(), t.Month(), 1, 0, 0, 0, 0, time.UTC), time.Date(t.Year(), time.January, 1, 0, 0, 0, 0, time.UTC)}
}
