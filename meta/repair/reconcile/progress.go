package reconcile

import (
	"strake/internal/layout"
	"strake/meta/state"
)

// Progress is the outstanding rebuild work, as of the last complete pass.
type Progress struct {
	Shards    int    // lost shards
	Bytes     uint64 // bytes in the lost shards
	Moving    int    // shards on devices that are being drained
	MoveBytes uint64
	AtRisk    int // segments that cannot lose another shard
	Lacking   int // segments that can't be rebuilt because fewer than k shards are reachable
	Homeless  int // segments with a lost shard for which no device is left
}

// Progress returns the totals of the last complete pass, or those of the current pass where they are already higher.
// running is the number of rebuild tasks in flight.
func (p *Planner) Progress() (totals Progress, running int) {
	return p.rebuilds.last.most(&p.rebuilds.pass), p.inFlight[kindRebuild]
}

// most returns the maximum of each field.
func (a Progress) most(b *Progress) Progress {
	return Progress{Shards: max(a.Shards, b.Shards), Bytes: max(a.Bytes, b.Bytes), Moving: max(a.Moving, b.Moving), MoveBytes: max(a.MoveBytes, b.MoveBytes),
		AtRisk: max(a.AtRisk, b.AtRisk), Lacking: max(a.Lacking, b.Lacking), Homeless: max(a.Homeless, b.Homeless)}
}

// addToProgress adds a segment to the totals of the current pass. A segment with several lost shards may appear in several
// listings, and is counted only in the first.
func (pl *plan) addToProgress(s *state.Segment, j *segmentHealth, listing layout.DeviceID) {
	r := &pl.p.rebuilds
	if pl.firstListing(s) != listing {
		return
	}
	for m := j.lost; m != 0; m &= m - 1 {
		i, _ := m.Nth(0)
		r.pass.Shards++
		r.pass.Bytes += uint64(s.Seal.Shards[i].Length)
		if d, _ := pl.view.Device(s.Placements[i].Device); d.State == state.DeviceDead {
			r.passDead[d.Tier] += uint64(s.Seal.Shards[i].Length)
		}
	}
	for m := j.moving; m != 0; m &= m - 1 {
		i, _ := m.Nth(0)
		r.pass.Moving++
		r.pass.MoveBytes += uint64(s.Seal.Shards[i].Length)
	}
	if j.lost != 0 && j.spare <= 0 {
		r.pass.AtRisk++
	}
	if !j.recoverable(s) {
		r.pass.Lacking++
	}
}

// firstListing returns the first listing in which a segment appears.
func (pl *plan) firstListing(s *state.Segment) (first layout.DeviceID) {
	if s.Lost != 0 {
		return 0
	}
	for _, p := range s.Placements {
		d, _ := pl.view.Device(p.Device)
		if isEmptying(&d) && (first == 0 || d.ID < first) {
			first = d.ID
		}
	}
	return first
}
