package follow

import (
	"slices"

	"strake/client/archive/internal/versions"
)

// Run is a standby's copy of the checkpoints of a training run.
type Run struct {
	Newest      Step
	Checkpoints []Checkpoint // the most recent is last
}

// Checkpoint is a checkpoint that a standby has saved.
type Checkpoint struct {
	Step int64
	// Source is the checkpoint's snapshot ID in the source cell. It is 0 if release 0.4.0 saved the copy.
	// In that case, a checkpoint that is copied later always counts as more recent than this one.
	Source uint64
	Hold   Hold
}

// Hold says why a checkpoint is held.
type Hold int

// The holds of a checkpoint.
const (
	NotHeld Hold = iota
	HeldBySource
	HeldByUser // a user of the standby's cell
)

// RunPlan lists the checkpoints that bring a run up to date.
type RunPlan struct {
	Source Source
	// Latest is the checkpoint that must become the most recent, followed by earlier ones to try if its
	// archive is damaged. It is empty if that checkpoint is already the run's most recent.
	Latest []versions.Version
	Older  []versions.Version // newest first; they wait until the first of Latest has arrived
}

// wanted returns the most recent checkpoint, and then the others that a run should have, newest first.
func wanted(list []versions.Version, keep int) []versions.Version {
	if len(list) == 0 {
		return nil
	}
	chosen, counted := []versions.Version{versions.MostRecent(list)}, 1
	for _, v := range slices.Backward(list) {
		switch {
		case v == chosen[0]:
		case v.State == versions.Held:
			chosen = append(chosen, v)
		case v.State == versions.Live && counted < keep:
			chosen = append(chosen, v)
			counted++
		}
	}
	return chosen
}

func (r Run) isCopyOf(c Checkpoint, v versions.Version) bool {
	return c.Step == v.Step && (c.Source == v.Origin.Snapshot || c.Source == 0 && !r.Newest.Precedes(v))
}

// PlanRun decides which checkpoints a run copies: the source's most recent ones, and those that are held
// there. The copy's most recent checkpoint must end up being the source's (F5 in doc.go).
func PlanRun(r Run, list []versions.Version, keep int) RunPlan {
	chosen := wanted(list, keep)
	if len(chosen) == 0 {
		return RunPlan{Source: Absent}
	}
	latest := chosen[0]
	p := RunPlan{Source: r.Newest.relationTo(latest)}
	if p.Source != Active {
		return p
	}
	p.Older = slices.DeleteFunc(chosen[1:], func(v versions.Version) bool {
		return slices.ContainsFunc(r.Checkpoints, func(c Checkpoint) bool { return r.isCopyOf(c, v) })
	})
	if len(r.Checkpoints) == 0 || r.Newest.Precedes(latest) {
		p.Latest = append([]versions.Version{latest}, r.fallbacks(list, latest)...)
		return p
	}
	switch last := r.Checkpoints[len(r.Checkpoints)-1]; {
	case latest.Latest && !r.isCopyOf(last, latest): // The source has removed its later checkpoints.
		p.Latest = []versions.Version{latest}
	case last.Source != 0 || len(p.Older) == 0:
	case r.isCopyOf(last, latest) && last.Hold != HeldByUser:
		p.Latest = []versions.Version{latest}
	default: // An older copy would become the most recent, so defer them until the source's next checkpoint.
		p.Older = nil
	}
	return p
}

func (r Run) fallbacks(list []versions.Version, latest versions.Version) (earlier []versions.Version) {
	for _, v := range slices.Backward(list[:slices.Index(list, latest)]) {
		if v.Origin.Cell == latest.Origin.Cell && r.Newest.Precedes(v) && len(earlier) < maxFallbacks-1 {
			earlier = append(earlier, v)
		}
	}
	return earlier
}

// RunCleanup names the steps whose holds change, and the steps to remove.
type RunCleanup struct{ Hold, Release, Remove []int64 }

// CleanRun mirrors the source's holds, and chooses the checkpoints to remove. It keeps what PlanRun copies,
// the most recent checkpoints and any higher steps, so that only a newer checkpoint displaces one.
func CleanRun(r Run, list []versions.Version, keep int) (c RunCleanup) {
	states, isWanted := map[int64]versions.State{}, map[int64]bool{}
	for _, v := range list {
		states[v.Step] = v.State
	}
	for _, v := range wanted(list, keep) {
		isWanted[v.Step] = true
	}
	counted := 0
	for _, own := range slices.Backward(r.Checkpoints) {
		state, isArchived := states[own.Step]
		switch {
		case state == versions.Held && own.Hold == NotHeld:
			c.Hold = append(c.Hold, own.Step)
		case state != versions.Held && isArchived && own.Hold == HeldBySource:
			c.Release = append(c.Release, own.Step)
		case own.Hold == NotHeld && own.Step <= r.Checkpoints[len(r.Checkpoints)-1].Step:
			counted++
			if counted > keep && !isWanted[own.Step] {
				c.Remove = append(c.Remove, own.Step)
			}
		}
	}
	return c
}
