package reconcile

import (
	"strake/internal/layout"
	"strake/meta/state"
)

// Progress is how much waits for rebuild, by the last look at everything.
type Progress struct {
	Shards    int    // lost
	Bytes     uint64 // that these hold
	Moving    int    // shards on devices that are being drained
	MoveBytes uint64
	AtRisk    int // segments that can lose no more shard
	Lacking   int // segments that can't be rebuilt: fewer than k shards are at hand
	Homeless  int // segments with a lost shard for which no device is left
}

// Progress tells what the last look at everything met, or the one under way where that
// has met more already. Running counts the tasks handed out.
func (p *Planner) Progress() (met Progress, running int) {
	return p.rebuilds.last.most(&p.rebuilds.pass), p.inFlight[kindRebuild]
}

// most takes the larger of each figure.
func (a Progress) most(b *Progress) Progress {
	return Progress{Shards: max(a.Shards, b.Shards), Bytes: max(a.Bytes, b.Bytes), Moving: max(a.Moving, b.Moving), MoveBytes: max(a.MoveBytes, b.MoveBytes),
		AtRisk: max(a.AtRisk, b.AtRisk), Lacking: max(a.Lacking, b.Lacking), Homeless: max(a.Homeless, b.Homeless)}
}

// meet counts a segment that was met. One with several lost shards is met as
// often as there are listings that it stands in; it is counted in the first.
func (pl *plan) meet(s *state.Segment, j *judgement, listing layout.DeviceID) {
	r := &pl.p.rebuilds
	if pl.firstListing(s) != listing {
		return
	}
	for m := j.lost; m != 0; m &= m - 1 {
		i, _ := m.Nth(0)
		r.pass.Shards++
		r.pass.Bytes += uint64(s.Seal.Shards[i].Length)
	}
	for m := j.moving; m != 0; m &= m - 1 {
		i, _ := m.Nth(0)
		r.pass.Moving++
		r.pass.MoveBytes += uint64(s.Seal.Shards[i].Length)
	}
	if j.lost != 0 && j.spare <= 0 {
		r.pass.AtRisk++
	}
	if !j.possible(s) {
		r.pass.Lacking++
	}
}

// firstListing is the listing in which a segment is met first.
func (pl *plan) firstListing(s *state.Segment) (first layout.DeviceID) {
	if s.Lost != 0 {
		return 0
	}
	for _, p := range s.Placements {
		d, _ := pl.view.Device(p.Device)
		if (d.State == state.DeviceDead || d.State == state.DeviceDraining) && (first == 0 || d.ID < first) {
			first = d.ID
		}
	}
	return first
}
