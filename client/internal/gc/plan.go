package gc

import (
	"context"
	"slices"

	"strake/client/internal/extent"
	"strake/client/internal/gc/clean"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

const (
	// roundBytes is how many bytes a round moves at most before a root frees their space. It also
	// moves at most a roomShare of the volume's room, and at least a headroomShare of the headroom.
	roundBytes    = 256 << 20
	roomShare     = 3
	headroomShare = 24
	// lowSpaceBytes replaces the shares if the metadata service reports no room.
	lowSpaceBytes = 16 << 20
)

// round is the work up to the next map root.
type round struct {
	Round
	victims     []layout.SegmentID // whose live blocks are relocated
	dead        []layout.SegmentID // without live blocks: the root alone frees them
	mapSegments []layout.SegmentID // whose pages are written again
	urgent      bool               // empty one victim after the other, as fast as possible
	pressed     bool               // the cell is filling up: do not yield to the application
	live, gain  int64              // bytes that it is expected to move, and to free
}

func (r *round) isEmpty() bool { return len(r.victims)+len(r.dead)+len(r.mapSegments) == 0 }

// state is what one collection carries from round to round.
type state struct {
	periodic   bool       // nobody waits for the result
	reordered  bool       // reordering has had its turn
	busy       bool       // the application writes, so more garbage is tolerated
	lowSpace   bool       // writes depend on this collection
	pressed    bool       // the cell is filling up
	oneByOne   bool       // a compaction of several segments has failed
	sealed     bool       // wasteful open segments have been sealed
	measured   layout.Seq // where the log ended when the last measurement began
	undone     error      // why the last plan had to leave work undone, or nil
	awaitsRoom bool       // that work is a step of flattening
	started    bool       // a round has run: continue down to the goal's Stop
	pass       pass
	version    version                   // of the volume, when the last measurement began
	evacuated  map[layout.SegmentID]bool // lost segments that were tried
	reshaped   map[attempt]bool
}

// retry lets the collection choose the segments of a round again.
func (s *state) retry(r *round) {
	s.pass.mark(r, false)
	for _, id := range slices.Concat(r.victims, r.dead) {
		delete(s.evacuated, id)
		delete(s.reshaped, attempt{id, r.Compacted})
	}
}

// maxBytes returns how many bytes the next round may move.
func (c *Collector) maxBytes(s *state) int64 {
	switch p := &c.pressure; {
	case p.GetHeadroom() > 0:
		return int64(min(max(p.Room/roomShare, p.Headroom/headroomShare), roundBytes))
	case s.lowSpace:
		return lowSpaceBytes
	}
	return roundBytes
}

// plan measures the volume, updates report and chooses the next round: cleaning, else an
// evacuation, else a step of a change of geometry or of flattening, else nil.
func (c *Collector) plan(ctx context.Context, s *state, report *Report) (*round, error) {
	before := s.version
	s.undone, s.awaitsRoom = nil, false
	info, u, err := c.assess(ctx, s)
	if err != nil {
		return nil, err
	}
	if s.periodic && s.version != before { // only a background collection may go on for ever
		s.pass = pass{}
	}
	s.lowSpace, s.pressed = c.pressure.Collect || !s.periodic && c.pressure.short(), info.Pressed
	next := c.planInPass(&u, s, info)
	// The gain depends on the geometry that relocated blocks get, and a cell that lacks
	// servers or space may grant a narrow one. So ask for their segment before moving anything.
	if len(next.victims) > 0 && !next.Compacted {
		g, _, err := c.cfg.Writer.RelocationRoom(ctx)
		if err != nil && (errs.KindOf(err) != errs.NoSpace || c.writerStopped()) {
			return nil, err
		}
		if err == nil && g != c.geometry {
			c.geometry = g
			if next = c.planInPass(&u, s, info); next.isEmpty() && s.lowSpace {
				s.undone = errs.New(errs.NoSpace, "", "too few devices have room to move live blocks").WithHint("delete data, or add devices")
			}
		}
	}
	report.Garbage, report.Needed = clean.Garbage(slices.Concat(u.candidates, u.survey.Segments), c.geometry)
	report.Blocked, report.Inherits = u.blocked, 0
	for _, segment := range u.inherited {
		report.Inherits += segment.Live.Bytes()
	}
	if !next.isEmpty() {
		return &next, nil
	}
	if r := c.planEvacuation(&u, s, info); r != nil {
		return r, nil
	}
	if r, err := c.planReshaping(ctx, &u, s, info); r != nil || err != nil || !info.Flattening || info.Origin == 0 {
		return r, err
	}
	return c.planFlattening(&u, s), nil
}

// planInPass is planCleaning that begins another pass when the current one has nothing left.
func (c *Collector) planInPass(u *usage, s *state, info *pb.Volume) round {
	r := c.planCleaning(u, s, info, &s.pass)
	if r.isEmpty() {
		next := s.pass.next(u)
		if r = c.planCleaning(u, s, info, &next); !r.isEmpty() {
			s.pass = next
		}
	}
	if s.pass.number > maxPasses {
		return round{}
	}
	return r
}

// planCleaning chooses the segments to empty for the goal of the moment.
func (c *Collector) planCleaning(u *usage, s *state, info *pb.Volume, p *pass) round {
	goal, fresh := c.goal(u, s)
	r := round{urgent: s.lowSpace, pressed: s.pressed}
	list := c.skipped.filter(c.emptiable(u, info, s.lowSpace), c.cfg.RT.Now(), s.lowSpace)
	garbage, needed := clean.Garbage(list, c.geometry)
	excess, most := goal.Excess(garbage, needed+fresh), layout.Blocks(c.maxBytes(s))
	list = slices.DeleteFunc(list, func(v clean.Segment) bool { return p.skips(v.ID) })
	if best := clean.Choose(list, c.geometry, u.head, excess, 0); len(best) > 0 { // a round has victims of one kind
		r.Compacted = best[0].Compact
		list = slices.DeleteFunc(list, func(v clean.Segment) bool { return v.Compact != r.Compacted })
	}
	for _, v := range clean.Choose(list, c.geometry, u.head, excess, most) {
		r.live, r.gain = r.live+v.Live.Bytes(), r.gain+v.Gain(c.geometry)
		if v.Live == 0 && !r.Compacted {
			r.dead = append(r.dead, v.ID)
			continue
		}
		r.victims, r.Held = append(r.victims, v.ID), r.Held || v.Held
		if r.Compacted && (s.oneByOne || len(r.victims) == maxCompacted) {
			break
		}
	}
	if !r.Compacted {
		r.mapSegments = slices.DeleteFunc(clean.Vacate(u.pages, c.geometry, extent.MaxMapSegments/2, goal.Least), p.skips)
	}
	return r
}

// goal returns how much garbage may stay, and the bytes that count as needed beside the sealed
// segments. Without those, blocks would move that a sequential writer is about to overwrite.
func (c *Collector) goal(u *usage, s *state) (goal clean.Goal, fresh int64) {
	switch goal = c.cfg.Idle; {
	case s.lowSpace:
		goal = clean.Short
		goal.Least = c.leastGarbage(s)
	case s.busy:
		goal, fresh = c.cfg.Busy, clean.Needs(u.unsealed, c.geometry)
		if s.pressed {
			goal.Start, goal.Stop = min(goal.Start, clean.Pressed.Start), min(goal.Stop, clean.Pressed.Stop)
		}
	}
	if s.started {
		goal.Start = goal.Stop
	}
	return goal, fresh
}

// leastGarbage returns the bytes of garbage that are left alone.
func (c *Collector) leastGarbage(s *state) int64 {
	if s.lowSpace || c.pressure.short() {
		return min(c.cfg.Idle.Least, clean.Short.Least)
	}
	return c.cfg.Idle.Least
}

// planFlattening plans the next step towards a clone that refers to nothing of its
// ancestors: relocate the inherited blocks and map pages, then say so in a root. It returns
// nil if what remains cannot be read or stored now.
func (c *Collector) planFlattening(u *usage, s *state) *round {
	r := &round{mapSegments: u.inheritedPages, urgent: s.lowSpace}
	var live layout.BlockCount
	for _, segment := range c.skipped.filter(u.inherited, c.cfg.RT.Now(), false) {
		if len(r.victims) > 0 && (live+segment.Live).Bytes() > c.maxBytes(s) {
			break
		}
		r.victims, live = append(r.victims, segment.ID), live+segment.Live
	}
	// Unlike cleaning, this adds data, so it must stay out of the collectors' reserve.
	if p := &c.pressure; p.Headroom > 0 && len(r.victims) > 0 && uint64(clean.Needs(live, c.geometry)) > p.Room {
		s.awaitsRoom = true
		s.undone = errs.New(errs.NoSpace, "flatten", "the volume has room for only %s", layout.SizeText(p.Room)).WithHint("delete data, or add devices")
		return nil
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
	for _, segment := range c.skipped.filter(slices.Concat(u.candidates, u.held), c.cfg.RT.Now(), false) {
		switch {
		case segment.Live == 0 && untried(segment.ID, info.LostSegments):
			r.dead = append(r.dead, segment.ID)
		case untried(segment.ID, info.Evacuate) && len(r.victims) < maxUnreadable && live.Bytes() < c.maxBytes(s):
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
