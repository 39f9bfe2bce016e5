package console

import (
	"cmp"
	"slices"
	"time"

	"strake/client"
)

// repairNotes is how many waiting devices and scrub findings the repair page lists.
const repairNotes = 20

// progress is the state of background work in words.
type progress struct{ Label, Tone, ETA string }

// Rebuilding describes the rebuild.
func (p *page) Rebuilding() progress {
	switch r := p.Rebuild.Value; {
	case r.Running == 0 && r.Lacking+r.Homeless > 0:
		return progress{"blocked", "bad", none}
	case r.HeldUpBy != "":
		return progress{"held up", "warn", none}
	case r.LostShards+r.MovingShards+r.Running > 0:
		return progress{"running", "warn", etaText(r.ETASeconds)}
	case len(r.Waiting) > 0:
		return progress{"waiting", "warn", none}
	}
	return progress{"idle", "plain", none}
}

// Rebalancing describes the rebalance.
func (p *page) Rebalancing() progress {
	if r := p.Rebalance.Value; r.Running {
		return progress{"running", "good", etaText(r.ETASeconds)}
	}
	return progress{"idle", "plain", none}
}

func etaText(seconds uint64) string {
	if seconds == 0 {
		return "not known yet"
	}
	return durationText(time.Duration(seconds) * time.Second)
}

// scrubSummary sums up the scrubs of all devices.
type scrubSummary struct {
	progress
	Devices, Running, Late, Silent int
	Bytes, TotalBytes              uint64 // progress of the running cycles
	Found                          uint64
	Unresolved                     []client.ScrubFinding
}

func summarizeScrub(devices []client.ScrubInfo) scrubSummary {
	s, eta := scrubSummary{progress: progress{"idle", "plain", none}}, uint64(0)
	for _, d := range devices {
		if d.Error != "" {
			s.Silent++
			continue
		}
		s.Devices, s.Found, s.Unresolved = s.Devices+1, s.Found+d.Found, append(s.Unresolved, unresolved(d)...)
		if d.Running {
			s.Running, s.Bytes, s.TotalBytes, eta = s.Running+1, s.Bytes+d.Bytes, s.TotalBytes+d.TotalBytes, max(eta, d.ETASeconds)
			s.progress = progress{"running", "good", etaText(eta)}
		}
		if d.LateSeconds > 0 {
			s.Late++
		}
	}
	if s.Late > 0 {
		s.Label, s.Tone = "behind schedule", "warn"
	}
	return s
}

func unresolved(d client.ScrubInfo) []client.ScrubFinding {
	return filter(d.Findings, func(f client.ScrubFinding) bool { return f.Outcome == "" })
}

type repair struct {
	Waiting    paged[string]
	Scrub      scrubSummary
	Unresolved paged[client.ScrubFinding]
	Devices    paged[client.ScrubInfo]
}

func repairView(p *page) any {
	hasProblem := func(d client.ScrubInfo) bool {
		return d.Error != "" || d.Failed || d.LateSeconds > 0 || len(unresolved(d)) > 0
	}
	devices, summary := slices.Clone(p.Scrub.Value), summarizeScrub(p.Scrub.Value)
	slices.SortStableFunc(devices, func(a, b client.ScrubInfo) int {
		return cmp.Or(trueFirst(hasProblem(a), hasProblem(b)), trueFirst(a.Running, b.Running))
	})
	return repair{
		Waiting:    paginate(p, "waiting", repairNotes, p.Rebuild.Value.Waiting),
		Scrub:      summary,
		Unresolved: paginate(p, "findings", repairNotes, summary.Unresolved),
		Devices:    paginate(p, "page", pageRows, devices),
	}
}
