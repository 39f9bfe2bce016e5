package reconcile

import (
	"math/rand/v2"
	"slices"
	"time"

	"strake/internal/layout"
	"strake/meta/state"
)

const (
	// tierScanEvery is the time between scans of all volumes, which find whatever no event has announced.
	tierScanEvery = 10 * time.Minute
	// tierRetry is the pause before the volumes that still have shards to move are scanned again.
	tierRetry = 250 * time.Millisecond
	// tierIdleRetry is that pause after a pass in which nothing could move.
	tierIdleRetry = 5 * time.Second
)

// tiering is the search for shards that are outside their volume's tier.
type tiering struct {
	warm    []layout.DeviceID // at the last plan
	scanAt  time.Duration     // of all volumes
	retryAt time.Duration     // of again

	queue []layout.VolumeID // that the current pass has yet to scan
	after layout.SegmentID  // where it continues in the first of them
	again []layout.VolumeID // in which it has found shards to move
	busy  bool              // some of these are moving
}

// revisit includes a volume in the next pass.
func (t *tiering) revisit(id layout.VolumeID) {
	if !slices.Contains(t.again, id) {
		t.again = append(t.again, id)
	}
}

// TierChanged has all volumes scanned at the next plan.
func (p *Planner) TierChanged() { p.tiering.scanAt = 0 }

// moveToTiers continues the current pass by at most Scan records. Lost shards and drains
// go first.
func (pl *plan) moveToTiers() {
	t := &pl.p.tiering
	if !pl.startTierPass() || pl.p.rebuilds.waiting.count() > 0 {
		return
	}
	b := &builder{pl: pl}
	for left := pl.p.limits.Scan; left > 0 && len(t.queue) > 0; {
		v, _ := pl.view.Volume(t.queue[0])
		page, more := pl.view.SegmentsOfVolume(t.queue[0], t.after, left)
		left -= len(page) + 1
		for i := range page {
			s := &page[i]
			// A move in flight may have begun for the volume's previous tier.
			if off := pl.view.OffTier(s, v.Tier); (off != 0 || pl.p.Rebuilds(s.ID)) && (s.Unsealed() || pl.view.Needed(s)) {
				t.revisit(v.ID)
				if !b.moveToTier(s, off) {
					return
				}
				t.busy = t.busy || pl.p.Rebuilds(s.ID)
			}
			t.after = s.ID
		}
		if !more {
			t.queue, t.after = t.queue[1:], 0
		}
	}
	t.retryAt = pl.now + tierIdleRetry
	if t.busy {
		t.retryAt = pl.now + tierRetry
	}
}

// startTierPass begins a pass if one is due, and reports whether one is running.
func (pl *plan) startTierPass() bool {
	t := &pl.p.tiering
	pl.inSurvey(pl.noteWarm)
	switch {
	case len(t.warm) == 0: // no shard has anywhere else to go
		*t = tiering{}
	case len(t.queue) > 0:
	case pl.now >= t.scanAt:
		*t = tiering{warm: t.warm, scanAt: pl.now + tierScanEvery, queue: pl.view.VolumeIDs()}
	case pl.now >= t.retryAt:
		t.queue, t.again, t.busy = t.again, nil, false
	}
	return len(t.queue) > 0
}

// noteWarm has all volumes scanned if the warm tier's devices have changed.
func (pl *plan) noteWarm() {
	var warm []layout.DeviceID
	for d := range pl.view.AllDevices() {
		if d.Tier != layout.Hot && d.State != state.DeviceDead {
			warm = append(warm, d.ID)
		}
	}
	if t := &pl.p.tiering; !slices.Equal(warm, t.warm) {
		t.warm, t.scanAt = warm, 0
	}
}

// moveToTier starts the move of one of a segment's shards, if the segment is complete and the
// tier has a place for it. It returns false if the pass must wait for running moves to end.
func (b *builder) moveToTier(s *state.Segment, shards layout.Mask) bool {
	pl := b.pl
	if pl.full(kindRebuild) {
		return false
	}
	j, needs := pl.judge(s)
	if s.State != state.Finalized || needs || j.spare < int(s.Geometry.M) || pl.waits(key{kindRebuild, uint64(s.ID)}) {
		return true
	}
	for ; shards != 0; shards &= shards - 1 {
		at, _ := shards.Nth(0)
		t := Rebuild{Segment: s.ID, Shard: at, Old: s.Placements[at], Spare: j.spare, Move: true}
		req := b.substitution(s, &t)
		req.KeepReserve = true
		device, err := b.placerNow().Substitute(req, rand.NewPCG(uint64(s.ID), uint64(at)<<32+uint64(pl.failures(t))))
		if err != nil {
			continue // its place may become free when another shard has moved
		}
		d, _ := pl.view.Device(device)
		t.Device, t.Server = device, d.Server
		t.Sources = pl.sources(s, &j, &t)
		return pl.startRebuild(t)
	}
	return true
}
