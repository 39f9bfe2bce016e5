package reconcile

import (
	"math/rand/v2"
	"slices"
	"time"

	"strake/internal/layout"
	"strake/meta/state"
)

const (
	// tierScanEvery is the time between scans of all volumes, which find the misplaced shards that no event
	// has triggered a pass for.
	tierScanEvery = 10 * time.Minute
	// tierRetry is the pause before the volumes that still have shards to move are scanned again.
	tierRetry = 250 * time.Millisecond
	// tierIdleRetry is that pause after a pass in which nothing could move.
	tierIdleRetry = 5 * time.Second
	// vacateEvery is the time between the passes that ask writers to seal their misplaced open segments.
	// Asking more often may not help: a writer may still avoid the servers that have just returned, so its
	// new segments would be misplaced too.
	vacateEvery = 30 * time.Second
)

// tiering is the search for misplaced shards: those outside their volume's tier, and those in a zone or
// rack that has too many shards of their segment.
type tiering struct {
	warm     []layout.DeviceID // the warm tier's devices at the last plan
	scanAt   time.Duration     // when all volumes are next scanned
	retryAt  time.Duration     // when the volumes in again are next scanned
	vacateAt time.Duration     // when a pass next asks writers to leave misplaced segments
	newest   layout.SegmentID  // the segments after it have not been looked at

	queue   []layout.VolumeID // volumes that the current pass has yet to scan
	after   layout.SegmentID  // where the pass continues in the first volume of queue
	again   []layout.VolumeID // volumes in which the pass has found shards to move
	busy    bool              // some of those shards are moving
	vacates bool              // the current pass asks writers to leave misplaced segments
}

// revisit includes a volume in the next pass.
func (t *tiering) revisit(id layout.VolumeID) {
	if isLast := len(t.again) > 0 && t.again[len(t.again)-1] == id; !isLast && !slices.Contains(t.again, id) {
		t.again = append(t.again, id)
	}
}

// noteNewSegments includes a new segment's volume in the next pass, if a zone or rack has too many of its shards.
// That happens in a healthy cell too, because a segment avoids the servers that are slow, or about to restart.
func (pl *plan) noteNewSegments() {
	t := &pl.p.tiering
	for left := pl.p.limits.Scan; left > 0 && t.newest < pl.view.LastSegment(); left-- {
		t.newest++
		s, exists := pl.view.Segment(t.newest)
		if v, _ := pl.view.Volume(s.Volume); exists && pl.p.racks.excess(&s, v.Tier) != 0 {
			t.revisit(v.ID)
		}
	}
}

// TierChanged schedules a scan of all volumes for the next plan.
func (p *Planner) TierChanged() { p.tiering.scanAt = 0 }

// moveToTiers continues the current pass by at most Scan records. Lost shards and drains
// go first.
func (pl *plan) moveToTiers() {
	t := &pl.p.tiering
	if !pl.startTierPass() || pl.p.rebuilds.waiting.count() > 0 {
		return
	}
	b, spreads := &builder{pl: pl}, pl.spreadsOverRacks()
	for left := pl.p.limits.Scan; left > 0 && len(t.queue) > 0; {
		v, _ := pl.view.Volume(t.queue[0])
		page, more := pl.view.SegmentsOfVolume(t.queue[0], t.after, left)
		left -= len(page) + 1
		for i := range page {
			s := &page[i]
			var off, excess layout.Mask
			if len(t.warm) > 0 {
				off = pl.view.OffTier(s, v.Tier)
			}
			if off == 0 && spreads {
				excess = pl.p.racks.excess(s, v.Tier)
			}
			// A move in flight may have begun for the volume's previous tier.
			if (off|excess != 0 || pl.p.Rebuilds(s.ID)) && (s.Unsealed() || pl.view.Needed(s)) {
				t.revisit(v.ID)
				if excess != 0 && s.State == state.Open && t.vacates && pl.p.Vacate != nil {
					pl.p.Vacate(pl.view, s.ID)
				}
				if !b.moveIntoPlace(s, off|excess, excess != 0) {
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
	pl.onFullScan(pl.noteWarm)
	switch {
	case len(t.warm) == 0 && !pl.spreadsOverRacks(): // no shard has anywhere else to go
		*t = tiering{}
		return false
	case len(t.queue) > 0:
	case pl.now >= t.scanAt:
		*t = tiering{warm: t.warm, scanAt: pl.now + tierScanEvery, newest: pl.view.LastSegment()}
		t.beginPass(pl.view.VolumeIDs(), pl.now)
	case pl.now >= t.retryAt:
		t.beginPass(t.again, pl.now)
	}
	pl.noteNewSegments()
	return len(t.queue) > 0
}

func (t *tiering) beginPass(volumes []layout.VolumeID, now time.Duration) {
	t.queue, t.again, t.busy = volumes, nil, false
	t.vacates = now >= t.vacateAt
	if t.vacates {
		t.vacateAt = now + vacateEvery
	}
}

func (pl *plan) spreadsOverRacks() bool {
	return pl.p.racks.grouped() && (pl.p.MovesPaused == nil || !pl.p.MovesPaused(pl.view))
}

// noteWarm schedules a scan of all volumes if the warm tier's devices have changed.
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

// moveIntoPlace starts the move of one of a segment's shards, if the segment is complete and the tier has a place for
// it. With forRacks, that place must be in another zone or rack. It returns false if the pass must wait for running moves to end.
func (b *builder) moveIntoPlace(s *state.Segment, shards layout.Mask, forRacks bool) bool {
	pl := b.pl
	if pl.full(kindRebuild) {
		return false
	}
	j, needs := pl.healthOf(s)
	if s.State != state.Finalized || needs || j.spare < int(s.Geometry.M) || pl.waits(key{kindRebuild, uint64(s.ID)}) {
		return true
	}
	for ; shards != 0; shards &= shards - 1 {
		at, _ := shards.Nth(0)
		t := Rebuild{Segment: s.ID, Shard: at, Old: s.Placements[at], Spare: j.spare, Move: true}
		req := b.substitution(s, &t)
		req.KeepReserve = true
		device, err := b.placerNow().Substitute(req, rand.NewPCG(uint64(s.ID), uint64(at)<<32+uint64(pl.failures(t))))
		if err != nil || forRacks && !pl.p.racks.relieves(s, req.Tier, device) {
			continue // its place may become free when another shard has moved
		}
		d, _ := pl.view.Device(device)
		t.Device, t.Server = device, d.Server
		t.Sources = pl.sources(s, &j, &t)
		return pl.startRebuild(t)
	}
	return true
}
