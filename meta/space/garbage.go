package space

import (
	"maps"
	"slices"

	"strake/internal/layout"
	"strake/internal/space/collect"
	"strake/internal/space/fit"
	"strake/internal/space/govern"
	"strake/meta/placement"
	"strake/meta/state"
)

// Only a collector knows which blocks of its volume are live. The leader has the last report of a writer's
// collector, or else the counts of the last map root. This file makes all estimates of garbage from them.

// tally holds the sizes computed from a volume's sealed segments and its last root, in bytes with parity.
type tally struct {
	of tallyKey
	// unheld is what the head stores in segments that no snapshot holds.
	unheld uint64
	// live is an upper bound on the space that the live blocks in those segments need. Data that the root
	// does not cover counts as live.
	live uint64
	// wider is the space that would be saved if all segments had the volume's geometry.
	wider uint64
}

// tallyKey changes with everything that a tally depends on.
type tallyKey struct {
	root         layout.RootNumber
	frozen       layout.Seq
	geometry     layout.Geometry
	purged       bool
	size, stored uint64
}

// tally computes a volume's tally from its segments, or returns the cached one if nothing has changed. The
// caller holds g.mu.
func (g *Governor) tally(view *state.View, v *state.Volume) tally {
	t := tally{of: tallyKey{v.Root.Number, view.FrozenSeq(v.ID), v.Geometry, v.Purged, v.SizeBytes, v.StoredBytes}}
	if last := g.tallies[v.ID]; last.of == t.of {
		return last
	}
	var newest *state.Frozen
	for newest = range view.NewestFirst(v.ID) {
		break
	}
	var covered, uncovered uint64
	for s := range view.AllOfVolume(v.ID) {
		if !sealed(s) {
			continue
		}
		stored := s.Seal.StoredBytes()
		bytes := min(stored, fit.Load{Geometry: s.Geometry, Bytes: stored}.As(v.Geometry).Bytes)
		t.wider += stored - bytes
		if v.Purged || s.Retired != 0 || newest != nil && newest.Needs(s) {
			continue
		}
		t.unheld += stored
		if v.Counted() && (s.Map || s.Seal.Last <= v.Root.Covers) {
			covered += bytes
		} else {
			uncovered += bytes
		}
	}
	t.live = min(min(covered, neededByRoot(v))+uncovered, withParity(v)+striped(v, v.Root.Pages))
	g.tallies[v.ID] = t
	return t
}

// forgetTallies drops the tallies of volumes that are gone, whenever the number of tallies has doubled. The
// caller holds g.mu.
func (g *Governor) forgetTallies(view *state.View) {
	if len(g.tallies) <= 2*g.keptTallies {
		return
	}
	maps.DeleteFunc(g.tallies, func(id layout.VolumeID, _ tally) bool {
		_, exists := view.Volume(id)
		return !exists
	})
	g.keptTallies = len(g.tallies)
}

// neededByRoot returns what the volume's own blocks and map pages needed at its last root.
func neededByRoot(v *state.Volume) uint64 { return striped(v, v.Root.Own+v.Root.Pages) }

func striped(v *state.Volume, blocks uint64) uint64 {
	return uint64(collect.Needs(layout.BlockCount(blocks), v.Geometry))
}

// Garbage returns the garbage that a volume is known to have. What was written since it was last
// measured counts as live.
func (g *Governor) Garbage(v *state.Volume) uint64 {
	view := g.store.View()
	current, ok := view.Volume(v.ID)
	if !ok {
		return 0
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.garbage(view, &current)
}

// garbage is Garbage for a caller that holds g.mu.
func (g *Governor) garbage(view *state.View, v *state.Volume) uint64 {
	if r, ok := g.core.Last(v.ID, writerEpoch(v)); ok {
		return uint64(r.Garbage)
	}
	t := g.tally(view, v)
	return t.unheld - t.live
}

// freeable returns the part of a volume's garbage that may count as free when space is committed to a
// reservation or a rewrite. It leaves out garbage that is below the collectors' threshold, and the parity
// that only a rewrite in a wider geometry would save.
func (g *Governor) freeable(view *state.View, v *state.Volume) uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	bytes := less(g.garbage(view, v), v.StoredBytes/collect.LeastGain)
	if bytes == 0 {
		return 0
	}
	return less(bytes, g.tally(view, v).wider)
}

// needed returns how much of its reservation a volume uses: what its live blocks take, without those
// that snapshots hold, since overwriting them frees nothing. The caller holds g.mu.
func (g *Governor) needed(view *state.View, v *state.Volume) int64 {
	r, reported := g.core.Last(v.ID, writerEpoch(v))
	switch {
	case !reported:
		return int64(g.tally(view, v).live)
	case view.FrozenSeq(v.ID) != 0:
		return min(r.Needed, int64(g.tally(view, v).unheld+v.ReservedBytes))
	}
	return r.Needed
}

// Collected returns a cluster as it is likely to be once its garbage is collected, for alarms. Each device of
// a tier frees the same part of what it holds. The estimate is too optimistic for committing space.
func (g *Governor) Collected(view *state.View, cluster placement.Cluster) placement.Cluster {
	var freed, taken [len(layout.Tiers)]uint64
	for v := range branches(view, "") {
		freed[v.Tier] += g.likelyFreed(view, v)
	}
	for _, tier := range layout.Tiers {
		freed[tier] += g.pendingFree(view, tier)
	}
	for _, d := range cluster.Devices {
		taken[d.Tier] += d.Used + d.Reserved
	}
	cluster.Devices = slices.Clone(cluster.Devices)
	for i := range cluster.Devices {
		d := &cluster.Devices[i]
		left := 1 - min(1, float64(freed[d.Tier])/float64(max(taken[d.Tier], 1)))
		d.Used, d.Reserved = uint64(left*float64(d.Used+d.Reserved)), 0
	}
	return cluster
}

// likelyFreed returns what the collector of a volume is likely to free. If the volume will soon be measured
// again, all that was written since the last time counts as overwrites. An alarm may thus be delayed until
// the next measurement, but is not a false alarm.
func (g *Governor) likelyFreed(view *state.View, v *state.Volume) uint64 {
	r, reported := g.reportOf(v)
	var live uint64
	switch {
	case reported && g.now().Sub(r.At) <= 2*govern.ReportAge:
		live = uint64(r.Needed)
	case !reported && v.Counted() && g.serverFrees(view, v):
		live = neededByRoot(v)
	case reported || v.Holder == 0:
		return g.freeable(view, v)
	default: // Its writer may have no collector.
		return 0
	}
	known := g.freeable(view, v)
	g.mu.Lock()
	defer g.mu.Unlock()
	t := g.tally(view, v)
	return max(known, less(t.unheld+v.ReservedBytes, live+t.wider))
}
