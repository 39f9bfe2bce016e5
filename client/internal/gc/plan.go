package gc

import (
	"cmp"
	"context"
	"slices"

	"strake/client/internal/clean"
	"strake/client/internal/extent"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// How many bytes a round moves before a root frees their space: normally, and when the
// cell's space is short.
const (
	roundBytes    = 256 << 20
	lowSpaceBytes = 16 << 20
)

// round is the work up to the next map root.
type round struct {
	Round
	victims     []layout.SegmentID // whose live blocks are relocated
	dead        []layout.SegmentID // without live blocks: the root alone frees them
	mapSegments []layout.SegmentID // whose pages are written again
	urgent      bool               // empty one victim after the other, at the full rate
}

func (r *round) isEmpty() bool { return len(r.victims)+len(r.dead)+len(r.mapSegments) == 0 }

// state is what one collection carries from round to round.
type state struct {
	periodic  bool                      // nobody waits for the result
	reordered bool                      // reordering has had its turn
	busy      bool                      // the application writes, so more garbage is tolerated
	lowSpace  bool                      // the cell's space is short
	started   bool                      // a round has run: continue down to the goal's Stop
	evacuated map[layout.SegmentID]bool // lost segments that were tried
}

func (s *state) maxBytes() int64 {
	if s.lowSpace {
		return lowSpaceBytes
	}
	return roundBytes
}

// retry lets the collection choose the segments of a round again.
func (s *state) retry(r *round) {
	for _, id := range slices.Concat(r.victims, r.dead) {
		delete(s.evacuated, id)
	}
}

// plan measures the volume, updates report and chooses the next cleaning round. fallback is
// the round to run when there is nothing to clean: an evacuation, else a step of flattening,
// else nil.
func (c *Collector) plan(ctx context.Context, s *state, report *Report) (next round, fallback *round, err error) {
	info, err := c.cfg.Catalog.Volume(ctx, c.cfg.Volume)
	if err != nil {
		return next, nil, err
	}
	u, err := c.measure(ctx, layout.Held{Newest: layout.Seq(info.FrozenSeq), Outlived: layout.Seq(info.OutlivedSeq)})
	if err != nil {
		return next, nil, err
	}
	s.lowSpace = info.Pressed
	if info.Flattening && info.Origin != 0 {
		fallback = c.planFlattening(&u, s)
	}
	// The gain depends on the geometry that relocated blocks get, and a cell that lacks
	// servers may grant a narrow one. So ask for their segment before moving anything.
	c.geometry = c.cfg.Geometry
	if next = c.planCleaning(&u, s); len(next.victims) > 0 {
		g, err := c.cfg.Writer.ColdGeometry(ctx)
		if err != nil && (errs.KindOf(err) != errs.NoSpace || c.writerStopped()) {
			return next, nil, err
		}
		if err == nil && g != c.geometry {
			c.geometry = g
			next = c.planCleaning(&u, s)
		}
	}
	report.Garbage, report.Needed = clean.Garbage(u.candidates, c.geometry)
	report.Blocked, report.Inherits = u.blocked, 0
	for _, segment := range u.inherited {
		report.Inherits += segment.Live.Bytes()
	}
	if next.isEmpty() {
		fallback = cmp.Or(c.planEvacuation(&u, s, info), fallback)
	}
	return next, fallback, nil
}

// planCleaning chooses the segments to empty for the policy's goal.
func (c *Collector) planCleaning(u *usage, s *state) round {
	goal, r := c.cfg.Idle, round{urgent: s.lowSpace}
	var fresh int64 // without it, blocks would move that a sequential writer is about to overwrite
	if s.busy && !s.lowSpace {
		goal, fresh = c.cfg.Busy, clean.Needs(u.unsealed, c.geometry)
	}
	if s.started {
		goal.Start = goal.Stop
	}
	list := c.skipped.filter(u.candidates, c.cfg.RT.Now())
	if s.lowSpace {
		list = clean.Free(list)
	}
	garbage, needed := clean.Garbage(list, c.geometry)
	excess := goal.Excess(garbage, needed+fresh)
	for _, v := range clean.Choose(list, c.geometry, u.head, excess, layout.Blocks(s.maxBytes())) {
		if v.Live == 0 {
			r.dead = append(r.dead, v.ID)
		} else {
			r.victims, r.Held = append(r.victims, v.ID), r.Held || v.Held
		}
	}
	r.mapSegments = clean.Vacate(u.pages, c.geometry, extent.MaxMapSegments/2, goal.Least)
	return r
}

// planFlattening plans the next step towards a clone that refers to nothing of its
// ancestors: relocate the inherited blocks and map pages, then say so in a root. It returns
// nil if what remains cannot be read now.
func (c *Collector) planFlattening(u *usage, s *state) *round {
	r := &round{mapSegments: u.inheritedPages, urgent: s.lowSpace}
	var live layout.BlockCount
	for _, segment := range c.skipped.filter(u.inherited, c.cfg.RT.Now()) {
		if live += segment.Live; len(r.victims) > 0 && live.Bytes() > s.maxBytes() {
			break
		}
		r.victims = append(r.victims, segment.ID)
	}
	if r.Flat = r.isEmpty(); r.Flat && len(u.inherited) > 0 {
		return nil
	}
	return r
}

// planEvacuation plans a round that removes lost segments from the map. Once their
// unreadable blocks have been overwritten or discarded, the rest can be moved, and the volume
// is no longer lost. A collection tries each segment once; nil means that none is left.
func (c *Collector) planEvacuation(u *usage, s *state, info *pb.Volume) *round {
	if len(info.LostSegments) == 0 {
		return nil
	}
	if s.evacuated == nil {
		s.evacuated = map[layout.SegmentID]bool{}
	}
	untried := func(id layout.SegmentID, list []uint64) bool {
		return !s.evacuated[id] && slices.Contains(list, uint64(id))
	}
	r := &round{urgent: true}
	var live layout.BlockCount
	for _, segment := range c.skipped.filter(slices.Concat(u.candidates, u.held), c.cfg.RT.Now()) {
		switch {
		case segment.Live == 0 && untried(segment.ID, info.LostSegments):
			r.dead = append(r.dead, segment.ID)
		case untried(segment.ID, info.Evacuate) && len(r.victims) < maxUnreadable && live.Bytes() < s.maxBytes():
			r.victims, live = append(r.victims, segment.ID), live+segment.Live
		default:
			continue
		}
		s.evacuated[segment.ID] = true
	}
	for _, segment := range u.pages { // moving pages that cannot be read would fail every checkpoint
		if segment.Live == 0 && untried(segment.ID, info.LostSegments) {
			r.dead, s.evacuated[segment.ID] = append(r.dead, segment.ID), true
		}
	}
	if r.isEmpty() {
		return nil
	}
	return r
}
