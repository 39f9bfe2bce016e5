package reconcile

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"strake/internal/layout"
	"strake/meta/placement"
	"strake/meta/state"
)

const (
	// busyRetry is the pause between two passes over the misplaced segments while some are moving, and idleRetry is the
	// shortest pause otherwise.
	busyRetry = 250 * time.Millisecond
	idleRetry = 2 * time.Second
	// scanEvery is the shortest pause between two passes over all segments.
	scanEvery = 10 * time.Second
	// restPerRecord lengthens the pause after a scan that found nothing to do, so that a settled cell costs the leader
	// the same however large it is.
	restPerRecord = 10 * time.Millisecond
	// devicesPerRecord is how many devices can be considered for a shard in the time that it takes to read a record.
	devicesPerRecord = 16
	// vacateEvery is the time between the passes that ask writers to seal their misplaced open segments.
	// Asking more often may not help: a writer may still avoid the servers that have just returned, so its
	// new segments would be misplaced too.
	vacateEvery = 30 * time.Second
)

// rest returns the pause after a fruitless scan of a number of records.
func rest(records int) time.Duration { return time.Duration(records) * restPerRecord }

// search looks for misplaced shards: those outside their volume's tier, and those that are crowded.
//
// A misplaced segment is part of every pass until it is in place, whatever keeps it from moving. A segment can become
// misplaced only when it is created or rebuilt, which adds it to the next pass, or when the devices or its volume's
// tier change, which starts a pass over all segments. Such a pass also runs from time to time, as a safeguard.
type search struct {
	scanAt   time.Duration    // when all segments are next scanned
	retryAt  time.Duration    // when the segments in again are next scanned
	vacateAt time.Duration    // when a pass may next ask writers to leave misplaced segments
	newest   layout.SegmentID // the segments after it have not been looked at
	// again has, for each volume of the next pass, the segment after which its first misplaced one follows.
	again map[layout.VolumeID]layout.SegmentID

	pass pass
}

// pass is one scan for misplaced shards.
type pass struct {
	queue   []layout.VolumeID                    // the volumes that are left
	after   map[layout.VolumeID]layout.SegmentID // where the scan of each continues
	whole   bool                                 // it reads all segments
	vacates bool                                 // it asks writers to leave misplaced segments
	busy    bool                                 // some of its segments are moving
	read    int                                  // records read
}

// revisit includes a segment in the next pass.
func (t *search) revisit(s *state.Segment) {
	if t.again == nil {
		t.again = map[layout.VolumeID]layout.SegmentID{}
	}
	if after, listed := t.again[s.Volume]; !listed || s.ID <= after {
		t.again[s.Volume] = s.ID - 1
	}
}

// TierChanged schedules a scan of all volumes for the next plan.
func (p *Planner) TierChanged() { p.search.scanAt = 0 }

func (pl *plan) movesPaused() bool { return pl.p.MovesPaused != nil && pl.p.MovesPaused(pl.view) }

// moveMisplaced continues the current pass by at most Scan records. Lost shards and drains go first.
func (pl *plan) moveMisplaced() {
	t := &pl.p.search
	if d := &pl.p.domains; !d.tiered && !d.canCrowd() { // No shard has a better place.
		*t = search{}
		pl.p.spreading.endPass()
		return
	}
	running := len(t.pass.queue) > 0 || pl.beginPass()
	pl.noteNewSegments()
	if running && pl.p.rebuilds.waiting.count() == 0 && pl.continuePass() {
		pl.endPass()
	}
}

// beginPass begins a pass if one is due, and reports whether it did.
func (pl *plan) beginPass() bool {
	t := &pl.p.search
	switch {
	case pl.now >= t.scanAt:
		t.pass = pass{queue: pl.view.VolumeIDs(), after: map[layout.VolumeID]layout.SegmentID{}, whole: true}
		t.scanAt, t.newest = pl.now+scanEvery, pl.view.LastSegment()
	case pl.now >= t.retryAt:
		t.pass = pass{queue: slices.Sorted(maps.Keys(t.again)), after: t.again}
	default:
		return false
	}
	t.again, t.pass.vacates = nil, pl.now >= t.vacateAt
	return true
}

func (pl *plan) endPass() {
	t := &pl.p.search
	pl.p.spreading.endPass()
	if t.pass.whole && t.scanAt != 0 { // At 0, another scan was requested meanwhile.
		t.scanAt = pl.now + max(scanEvery, rest(t.pass.read))
	}
	t.retryAt = pl.now + max(idleRetry, rest(t.pass.read)/10)
	if t.pass.busy {
		t.retryAt = pl.now + busyRetry
	}
}

// noteNewSegments includes the new segments that are crowded in the next pass. Some are in a healthy cell too,
// because a segment avoids the servers that are slow, or about to restart.
func (pl *plan) noteNewSegments() {
	t := &pl.p.search
	for left := pl.p.limits.Scan; left > 0 && t.newest < pl.view.LastSegment(); left-- {
		t.newest++
		s, exists := pl.view.Segment(t.newest)
		if !exists {
			continue
		}
		v, _ := pl.view.Volume(s.Volume)
		if limits, _ := pl.p.domains.broken(&s, v.Tier); limits != 0 {
			t.revisit(&s)
		}
	}
}

// continuePass reports whether it has reached the end of the pass.
func (pl *plan) continuePass() bool {
	p, sp := &pl.p.search.pass, &spreader{builder: builder{pl: pl}, paused: pl.movesPaused()}
	for limit := p.read + pl.p.limits.Scan; len(p.queue) > 0; {
		id := p.queue[0]
		v, _ := pl.view.Volume(id)
		page, more := pl.view.SegmentsOfVolume(id, p.after[id], scanBatch)
		for i := range page {
			if p.read >= limit || !sp.examine(&page[i], v.Tier) {
				return false
			}
			p.read++
			p.after[id] = page[i].ID
		}
		if !more {
			p.read++
			p.queue = p.queue[1:]
		}
		if p.read >= limit {
			break
		}
	}
	return len(p.queue) == 0
}

// examine starts the move of one of a segment's shards, if it is misplaced and can move. It returns false if the pass
// must wait for running moves to end.
func (sp *spreader) examine(s *state.Segment, tier layout.Tier) bool {
	pl, t := sp.pl, &sp.pl.p.search
	var offTier layout.Mask
	if pl.p.domains.tiered {
		offTier = pl.view.OffTier(s, tier)
	}
	limits, sharing := pl.p.domains.broken(s, tier)
	// A move in flight may have begun for the volume's previous tier.
	if offTier == 0 && limits == 0 && !pl.p.Rebuilds(s.ID) || !s.Unsealed() && !pl.view.Needed(s) {
		return true
	}
	t.revisit(s)
	if offTier != 0 && !sp.moveToTier(s, offTier) {
		return false
	}
	if limits != 0 {
		obstacle, proceed := sp.moveApart(s, tier)
		if !proceed {
			return false
		}
		pl.p.spreading.pass.add(limits, sharing, obstacle)
	}
	t.pass.busy = t.pass.busy || pl.p.Rebuilds(s.ID)
	return true
}

// moveToTier starts the move of one of a segment's shards, if the segment is complete and the tier has a place for
// it. It returns false if the pass must wait for running moves to end.
func (b *builder) moveToTier(s *state.Segment, shards layout.Mask) bool {
	j, needs := b.pl.healthOf(s)
	if s.State != state.Finalized || needs || j.spare < int(s.Geometry.M) || b.pl.waits(key{kindRebuild, uint64(s.ID)}) {
		return true
	}
	for ; shards != 0; shards &= shards - 1 { // A shard's place may become free when another has moved.
		at, _ := shards.Nth(0)
		t := newMove(s, &j, at)
		if b.aim(&t, s, &j, b.substitution(s, &t)) {
			return !b.pl.full(kindRebuild) && b.pl.startRebuild(t)
		}
	}
	return true
}

// newMove returns the task that moves a shard, without a target.
func newMove(s *state.Segment, j *segmentHealth, at layout.ShardIndex) Rebuild {
	return Rebuild{Segment: s.ID, Shard: at, Old: s.Placements[at], Spare: j.spare, Move: true, Bytes: int64(s.Seal.Shards[at].Length)}
}

// aim gives a move its sources, and a target that has room outside its reserve. It reports whether there is one.
func (b *builder) aim(t *Rebuild, s *state.Segment, j *segmentHealth, req placement.Substitution) bool {
	req.KeepReserve = true
	device, err := b.placerNow().Substitute(req, rand.NewPCG(uint64(s.ID), uint64(t.Shard)<<32+uint64(b.pl.failures(*t))))
	if err != nil {
		return false
	}
	d, _ := b.pl.view.Device(device)
	t.Device, t.Server = device, d.Server
	t.Sources = b.pl.sources(s, j, t)
	return true
}
