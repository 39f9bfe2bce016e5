package collect

import (
	"slices"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/space/backpressure"
)

const (
	// RoundBytes is the most that a round moves before a root frees its space: a second at the idle rate.
	RoundBytes = 256 << 20
	// roomShare is the part of the volume's room that a round moves at most, so that the copies
	// fit even with two parity shards for each data shard.
	roomShare = 3
	// headroomShare is the part of the headroom that a round may move without any room. Those
	// copies take at most an eighth of the headroom, which is a seventh of the collectors' reserve.
	headroomShare = 8 * roomShare
	// fallbackRoundBytes replaces the shares if the leader predates reports, and writes wait.
	fallbackRoundBytes = 16 << 20
	// maxCompacted bounds the segments that one compaction frees, and so the size of its Raft entry.
	maxCompacted = 256
	// MaxUnreadable bounds the victims that may fail in one round. If more do, the cause lies elsewhere.
	MaxUnreadable = 8
)

// Plan chooses the next round. In order of priority, the round collects garbage, evacuates lost segments,
// changes the geometry, repacks or flattens. It returns nil if nothing is left. Error: NoSpace if a flatten
// has no room.
func (c *Core) Plan(now time.Time, u *Usage) (*Round, error) {
	for _, plan := range []func(time.Time, *Usage) Round{c.planInPass, c.planEvacuation, c.planReshaping, c.planMerging, c.planWidening} {
		if r := plan(now, u); !r.empty() {
			return &r, nil
		}
	}
	if !u.Flatten {
		return nil, nil
	}
	return c.planFlattening(now, u)
}

// Replan is like Plan, for when the segment allocated for a round has a different geometry than the round
// assumed, which changes the gains. Error: NoSpace also if that leaves an urgent collection nothing to do.
func (c *Core) Replan(now time.Time, u *Usage, planned *Round, granted layout.Geometry) (*Round, error) {
	c.target = granted
	r, err := c.Plan(now, u)
	if r == nil && err == nil && planned.Level == backpressure.Urgent && planned.kind == cleaning {
		c.refused(planned)
		err = errs.New(errs.NoSpace, "", "too few devices have room to move live blocks").WithHint("delete data, or add devices")
	}
	return r, err
}

// Garbage returns the garbage in u and the space that its live blocks need, in the geometry that the last
// plan assumed.
func (c *Core) Garbage(u *Usage) (garbage, needed int64) {
	return Garbage(slices.Concat(u.Own, u.Compactable), c.target)
}

// roundBytes returns how many bytes the next round may move.
func (c *Core) roundBytes() int64 {
	switch {
	case c.answer.Headroom > 0:
		return min(max(c.answer.Room/roomShare, c.answer.Headroom/headroomShare), RoundBytes)
	case c.Level() == backpressure.Urgent:
		return fallbackRoundBytes
	}
	return RoundBytes
}

// planInPass calls planCleaning, and begins another pass when the current one has nothing left.
func (c *Core) planInPass(now time.Time, u *Usage) Round {
	p := &c.run.pass
	if changed := u.Stripes != p.stripes || u.Stamp != p.stamp; changed && c.run.background {
		c.NewPasses() // Only a background collection may go on for ever.
	}
	r := c.planCleaning(now, u, p)
	if r.empty() {
		next := p.next(u)
		r = c.planCleaning(now, u, &next)
		if !r.empty() {
			*p = next
		}
	}
	if p.number > maxPasses {
		return Round{}
	}
	return r
}

// planCleaning chooses the segments to empty for the current goal.
func (c *Core) planCleaning(now time.Time, u *Usage, p *pass) Round {
	r := Round{Level: c.Level(), Geometry: c.target}
	list := c.skipped.filter(c.emptiable(u, r.Level >= backpressure.Short), now, r.Level == backpressure.Urgent)
	goal, fresh := c.goal(u)
	garbage, needed := Garbage(list, c.target)
	excess := goal.Excess(garbage, needed+fresh)

	// The copies of a narrow victim take space on servers where the victim frees none, and those servers
	// may be the full ones.
	wide := slices.DeleteFunc(slices.Clone(list), func(s Segment) bool { return s.Shards < c.target.Shards() && !s.dead() })
	inReserve := r.Level >= backpressure.Short && c.answer.Room == 0
	if inReserve && Reclaimable(wide, c.target) > goal.Least {
		list = wide
	}
	list = slices.DeleteFunc(list, func(s Segment) bool { return p.skips(s.ID) })
	// After a refusal, a smaller victim may still fit.
	small := slices.DeleteFunc(slices.Clone(list), func(s Segment) bool { return s.Live > c.run.maxLive })
	if c.run.maxLive > 0 && Reclaimable(small, c.target) > 0 {
		list = small
	}
	if best := Choose(list, c.target, u.Head, excess, 0); len(best) > 0 { // A round has victims of one kind.
		r.Compact = best[0].Compact
		list = slices.DeleteFunc(list, func(s Segment) bool { return s.Compact != r.Compact })
	}
	victims := Choose(list, c.target, u.Head, excess, layout.Blocks(c.roundBytes()))
	if r.Compact {
		victims = victims[:min(len(victims), c.run.maxVictims)]
	} else {
		r.MapSegments = slices.DeleteFunc(Vacate(u.Pages, c.target, c.cfg.MaxMapSegments, goal.Least), p.skips)
	}
	for _, s := range victims {
		r.add(s)
		r.gain += s.Gain(c.target)
	}
	return r
}

// goal returns how much garbage may stay, and the live bytes in unsealed segments that also count as
// needed. If they did not count, the collector would move blocks that a sequential writer is about to
// overwrite.
func (c *Core) goal(u *Usage) (goal Goal, fresh int64) {
	switch level := c.Level(); {
	case level == backpressure.Urgent:
		goal = Goal{Least: c.LeastGarbage()}
	case u.Busy:
		goal, fresh = c.cfg.Busy, Needs(u.Unsealed, c.target)
		if level >= backpressure.Filling {
			goal.Start, goal.Stop = min(goal.Start, Filling.Start), min(goal.Stop, Filling.Stop)
		}
	default:
		goal = c.cfg.Idle
	}
	if c.run.rounds > 0 {
		goal.Start = goal.Stop
	}
	return goal, fresh
}

// LeastGarbage returns the bytes of garbage that are left alone.
func (c *Core) LeastGarbage() int64 {
	if c.Level() >= backpressure.Short {
		return min(c.cfg.Idle.Least, Urgent.Least)
	}
	return c.cfg.Idle.Least
}

// planEvacuation plans a round that removes lost segments from the map. Once their unreadable
// blocks have been overwritten or discarded, the rest can be moved, and the volume is no longer lost.
func (c *Core) planEvacuation(now time.Time, u *Usage) Round {
	r := Round{kind: evacuating, Level: backpressure.Urgent}
	if len(u.Lost) == 0 {
		return r
	}
	for _, s := range c.skipped.filter(slices.Concat(u.Own, u.Held), now, false) {
		dead := s.dead() && slices.Contains(u.Lost, s.ID)
		movable := slices.Contains(u.Evacuate, s.ID) && len(r.Victims) < MaxUnreadable && r.live < c.roundBytes()
		if (dead || movable) && c.untried(&r, s.ID) {
			r.add(s)
		}
	}
	for _, p := range u.Pages { // Moving pages that cannot be read would fail every checkpoint.
		if p.Live == 0 && slices.Contains(u.Lost, p.ID) && c.untried(&r, p.ID) {
			r.Dead = append(r.Dead, p.ID)
		}
	}
	return r
}

// addingLevel returns the level of a round that frees nothing. Such a round is not sped up when the cell is
// filling up.
func (c *Core) addingLevel() backpressure.Level {
	if c.Level() == backpressure.Filling {
		return backpressure.Ample
	}
	return c.Level()
}

// planReshaping plans a round that empties segments of a former geometry: first those that the head
// alone needs, then those that snapshots hold. It plans none while the cell cannot store the new geometry.
func (c *Core) planReshaping(now time.Time, u *Usage) Round {
	r := Round{kind: reshaping, Level: c.addingLevel(), Geometry: c.Geometry}
	if c.target != c.Geometry {
		return r
	}
	c.addFormer(&r, u, c.skipped.filter(u.Former, now, false))
	for _, id := range u.FormerPages {
		if c.untried(&r, id) && !slices.Contains(u.Lost, id) {
			r.MapSegments = append(r.MapSegments, id)
		}
	}
	if r.empty() {
		r.Compact = true
		c.addFormer(&r, u, c.skipped.filter(u.FormerHeld, now, false))
	}
	return r
}

// addFormer adds as many segments to a round as it may move, and as there is room for. If the new geometry
// takes more space than the old one, the round does not use the headroom. Several segments take at most
// half of the room, because a compaction that runs out of space loses all that it has copied.
func (c *Core) addFormer(r *Round, u *Usage, list []Segment) {
	var stored int64
	for _, s := range list {
		live := r.live + s.Live.Bytes()
		needs, available := Needs(layout.Blocks(live), c.target), c.answer.Room
		if needs > stored+s.Stored {
			available -= c.answer.Headroom
		}
		lacksRoom := s.Live > 0 && c.answer.Headroom > 0 && needs > available
		if lacksRoom || !c.untried(r, s.ID) || slices.Contains(u.Lost, s.ID) {
			continue
		}
		tooLarge := live > c.roundBytes() || c.answer.Headroom > 0 && needs > available/2
		if len(r.Victims) > 0 && (tooLarge || r.Compact && len(r.Victims) == c.run.maxVictims) {
			return
		}
		r.add(s)
		if !s.dead() {
			stored += s.Stored
		}
	}
}

// planFlattening plans the next step towards a clone that refers to nothing of its ancestors:
// relocate the inherited blocks and map pages, then record in a map root that the clone is independent. It
// returns nil if what remains cannot be read now.
func (c *Core) planFlattening(now time.Time, u *Usage) (*Round, error) {
	r := &Round{kind: flattening, Level: c.addingLevel(), MapSegments: u.InheritedPages}
	for _, s := range c.skipped.filter(u.Inherited, now, false) {
		if len(r.Victims) > 0 && r.live+s.Live.Bytes() > c.roundBytes() {
			break
		}
		r.add(s)
	}
	// Unlike cleaning, this adds data, so it must stay out of the reserve.
	if c.answer.Headroom > 0 && Needs(layout.Blocks(r.live), c.target) > c.answer.Room {
		return nil, errs.New(errs.NoSpace, "flatten", "the volume has room for only %s", layout.SizeText(uint64(c.answer.Room))).
			WithHint("delete data, or add devices")
	}
	r.Flat = r.empty()
	if r.Flat && len(u.Inherited) > 0 {
		return nil, nil
	}
	return r, nil
}
