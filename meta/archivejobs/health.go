package archivejobs

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/version"
	"strake/meta/state"
)

const (
	// afterBackup is the prefix of the problem text of a job that failed only in retention or eviction.
	afterBackup = "its newest snapshot is archived, but: "
	// inVerification is the prefix of the problem text of a verification that found damage or failed.
	inVerification = "verification: "
	// A backup is overdue after overduePeriods, and not before minOverdue.
	overduePeriods = 3
	minOverdue     = time.Minute
)

// Health reports the policies that make no backups, and describes those that have a lesser problem.
func (c *Controller) Health(view *state.View, failing func(tenant, volume, cause string)) (warnings []string) {
	for p := range listed(view) {
		replaced := p.volumeError(view)
		age := c.rt.Now().Sub(time.Unix(int64(cmp.Or(p.ArchivedUnix, p.SetUnix)), 0))
		switch problem := c.problemOf(p); {
		case problem != "" && p.backsUp() && replaced == nil && !strings.HasPrefix(problem, afterBackup) && !strings.HasPrefix(problem, inVerification):
			failing(p.Tenant, p.name(), problem)
		case problem != "":
			warnings = append(warnings, fmt.Sprintf("the policy of %s: %s", p.name(), problem))
		case p.Every > 0 && p.URL != "" && !p.isPattern() && age/overduePeriods > p.Every && age > minOverdue:
			warnings = append(warnings, fmt.Sprintf("the policy of %s has archived nothing from the last %s", p.name(), layout.DurationText(age)))
		}
		if omission := p.omission(); omission != "" && version.Level(view.Version()) >= version.SafeDefaults {
			failing(p.Tenant, p.name(), omission)
		}
		if warning := c.warningOf(p); warning != "" && p.From == "" {
			warnings = append(warnings, fmt.Sprintf("the policy of %s: %s", p.name(), warning))
		}
	}
	if n := c.lastScan().uncovered; n > 0 && len(patternsOf(view)) > 0 {
		failing("", "*/*", fmt.Sprintf("%s that patterns cover get no backups, because a cell has at most %d policies", layout.CountText(n, "volume", "volumes"), maxPolicies))
	}
	return warnings
}

// Incomplete describes the policies that Health reports for their omissions once the cell is finalized.
func Incomplete(view *state.View) (list []string) {
	for p := range listed(view) {
		if omission := p.omission(); omission != "" {
			list = append(list, "the policy of "+p.name()+": "+omission)
		}
	}
	return list
}

// announce adds an event when a job begins to fail, and when it works again. The caller holds mu.
func (c *Controller) announce(key jobKey, j *job, err error) {
	if errs.KindOf(err) == errs.Canceled || j.announced == (err != nil) {
		return
	}
	j.announced = err != nil
	switch {
	case key.kind == stagingJob && err != nil:
		c.leader.EventLog.Add("staging-failed", fmt.Sprintf("snapshot %s: %s", key.key, oneLine(err)))
	case key.kind == stagingJob:
	case key.kind == listingJob || key.kind == stepJob:
		c.announceStandbyJob(key, err)
	case key.kind == storeJob && err != nil:
		c.leader.EventLog.Add("store-maintenance-failed", fmt.Sprintf("the %s: %s", key.key, oneLine(err)))
	case key.kind == storeJob:
	case err != nil:
		c.leader.EventLog.Add("policy-failed", fmt.Sprintf("the policy of %s: %s", key.key, oneLine(err)))
	default:
		c.leader.EventLog.Add("policy-recovered", fmt.Sprintf("the policy of %s works again", key.key))
	}
}

func oneLine(err error) string { return strings.ReplaceAll(problemText(err), "\n", "; ") }
