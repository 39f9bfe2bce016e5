package versions

import "slices"

func resolveRun(list []*Version, c Catalog) {
	saves := map[int64]Save{}
	for _, s := range c.Run.Saves {
		saves[s.Step] = s
	}
	isStale := slices.ContainsFunc(list, func(v *Version) bool { return c.predates(v.Archive) })
	for _, v := range list {
		save, exists := saves[v.Step]
		v.Latest = save.Latest && save.TakenAt.Equal(v.TakenAt) && !isStale
		if save.Held {
			v.State = Held
		} else if !exists && !c.predates(v.Archive) {
			v.State = Removed
		}
	}
}

// MostRecent returns the checkpoint from which jobs should resume, from a sorted list that is not empty. If
// the source's most recent checkpoint has no archive, it returns the newest archived one, even if the
// source has removed it, because a job may prune its checkpoints as fast as they are archived.
func MostRecent(checkpoints []Version) Version {
	if i := slices.IndexFunc(checkpoints, func(v Version) bool { return v.Latest }); i >= 0 {
		return checkpoints[i]
	}
	return checkpoints[len(checkpoints)-1]
}

// Call returns the call number (see checkpoint.Caller) that orders the copy of a checkpoint within its run,
// regardless of when the copy is saved. cell and rank (see Archive.Rank) are those of the run's most recent
// checkpoint. No other checkpoint gets a higher number than that one.
func (a Archive) Call(cell string, rank int64) uint64 {
	if !a.LeadsTo(cell, rank) {
		return 1
	}
	return CallOf(a.Rank())
}

// LeadsTo reports whether a checkpoint is the one with that cell and rank, or an earlier one of that cell.
func (a Archive) LeadsTo(cell string, rank int64) bool {
	return a.Origin.Cell == cell && a.Rank() <= rank
}

// CallOf is Call for the most recent checkpoint itself.
func CallOf(rank int64) uint64 {
	const offset = 1 << 20 // A rank can be negative, because Setback is subtracted from the ID.
	return uint64(max(rank+offset, 2))
}
