package follow

import (
	"slices"

	"strake/client/archive/internal/format"
	"strake/client/archive/internal/versions"
)

// Leftovers names the tags or checkpoints that a replica keeps, although its source may no longer have them.
type Leftovers struct {
	Removed    []string
	Unarchived []string // The store says nothing about a version whose archive is gone.
}

// Leftovers returns the leftovers among a replica's tags.
func (r Replica) Leftovers(list []versions.Version) (l Leftovers) {
	copyOf := r.identify(list)
	for _, s := range r.Snapshots {
		switch v, isArchived := copyOf[s.ID]; {
		case s.IsTag && !isArchived:
			l.Unarchived = append(l.Unarchived, s.Name)
		case v.State == versions.Removed || v.Fate.Removed:
			l.Removed = append(l.Removed, s.Name)
		}
	}
	slices.Sort(l.Removed)
	slices.Sort(l.Unarchived)
	return l
}

// Leftovers returns the leftovers among a run's checkpoints.
func (r Run) Leftovers(list []versions.Version) (l Leftovers) {
	for _, c := range r.Checkpoints {
		switch i := slices.IndexFunc(list, func(v versions.Version) bool { return r.isCopyOf(c, v) }); {
		case i < 0:
			l.Unarchived = append(l.Unarchived, format.StepName(c.Step))
		case list[i].State == versions.Removed:
			l.Removed = append(l.Removed, format.StepName(c.Step))
		}
	}
	return l
}
