package failslow

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"strake/internal/layout"
)

// Look evaluates the devices in service, in the order of their IDs, and returns the
// verdicts that are new.
func (j *Judge) Look(devices []Device, now time.Duration) (list []Verdict) {
	j.track(devices, now)
	trusted := j.trustedSessions(now)
	for _, id := range j.order {
		r := j.devices[id]
		parts := r.against(trusted, &j.limits)
		stalls := r.stalls != ""
		if stalls {
			parts, r.stalls = append(parts, r.stalls), ""
		}
		blamed := stalls || len(parts) >= j.limits.Witnesses || r.slow >= j.limits.OwnAlone
		switch {
		case !r.limps && blamed:
			j.markSlow(r, parts, now)
			list = append(list, Verdict{id, true, r.why})
		case r.limps && j.tryRecover(r, blamed, now):
			list = append(list, Verdict{id, false, fmt.Sprintf("it was fast for %v", round(now-r.cleanSince))})
		case r.limps && blamed:
			r.why = strings.Join(parts, "; ")
		case r.limps && now-r.cleanSince >= j.limits.Hold/3:
			r.why = fmt.Sprintf("it has lately been fast, and is up again after %v without a relapse", r.hold)
		}
	}
	return list
}

// track updates the set of devices.
func (j *Judge) track(devices []Device, now time.Duration) {
	j.order = j.order[:0]
	for _, d := range devices {
		r := j.devices[d.ID]
		if r == nil {
			r = &record{reports: map[uint64]report{}, upAt: -j.limits.Forget}
			j.devices[d.ID] = r
			if d.Limps { // the previous leader marked it slow
				r.limps, r.cleanSince, r.hold, r.why = true, now, j.limits.Hold, "it was marked slow when this leader took over"
			}
		}
		r.server = d.Server
		j.order = append(j.order, d.ID)
	}
	slices.Sort(j.order)
	if len(j.devices) == len(j.order) {
		return
	}
	maps.DeleteFunc(j.devices, func(id layout.DeviceID, _ *record) bool {
		_, there := slices.BinarySearch(j.order, id)
		return !there
	})
}

// trustedSessions drops expired reports, and returns the sessions whose reports count. A session that
// reports more than a quarter of the devices is not trusted.
func (j *Judge) trustedSessions(now time.Duration) map[uint64]bool {
	blames := map[uint64]int{}
	for _, r := range j.devices {
		maps.DeleteFunc(r.reports, func(_ uint64, w report) bool { return now-w.at > j.limits.Fresh })
		for witness := range r.reports {
			blames[witness]++
		}
	}
	trusted := map[uint64]bool{}
	for witness, n := range blames {
		trusted[witness] = n <= max(1, len(j.order)/4)
	}
	return trusted
}

// against describes the evidence against a device, with one entry for each witness.
func (r *record) against(trusted map[uint64]bool, l *Limits) (parts []string) {
	if r.slow >= l.OwnStreak {
		parts = append(parts, r.slowText)
	}
	if len(r.reports) == 0 {
		return parts
	}
	counted := map[string]bool{}
	for _, witness := range slices.Sorted(maps.Keys(r.reports)) {
		if w := r.reports[witness]; trusted[witness] && !counted[w.Tenant] {
			counted[w.Tenant] = w.Tenant != ""
			parts = append(parts, fmt.Sprintf("session %d: requests take %v, those of others %v", witness, round(w.Took), round(w.Others)))
		}
	}
	return parts
}

// markSlow marks a device as slow, and sets its hold time.
func (j *Judge) markSlow(r *record, parts []string, now time.Duration) {
	if now-r.upAt >= j.limits.Forget {
		r.hold = 0
	}
	r.hold = min(max(2*r.hold, j.limits.Hold), j.limits.MostHold)
	r.limps, r.cleanSince, r.fast, r.why = true, now, 0, strings.Join(parts, "; ")
}

// tryRecover marks a slow device as up if its hold time has passed, and reports whether it did.
func (j *Judge) tryRecover(r *record, blamed bool, now time.Duration) bool {
	unmeasured := now-r.measuredAt > j.limits.Fresh // its server sends no probes
	if blamed || r.fast < j.limits.Quick && !unmeasured {
		r.cleanSince = now
	}
	if now-r.cleanSince < r.hold {
		return false
	}
	r.limps, r.upAt, r.why = false, now, ""
	return true
}
