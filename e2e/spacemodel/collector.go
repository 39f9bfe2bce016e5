package main

import (
	"slices"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/space/backpressure"
	"strake/internal/space/collect"
)

const (
	// A collector checks its volume every interval, and more often while space is short.
	interval      = 5 * time.Second
	shortInterval = 200 * time.Millisecond
	// urgentRate is the speed of a round without a limit, in bytes a second.
	urgentRate = 64 << 20
)

var errNoSpace = errs.New(errs.NoSpace, "", "no room")

// collector is a volume's garbage collector: the shell of a collect.Core. It works in rounds, each of which
// relocates the live blocks of some victims and then writes the map.
type collector struct {
	core       *collect.Core
	woken      bool
	collecting bool
	endedAt    time.Duration // when the last collection ended
	lastNote   string

	round   *collect.Round // in progress, or nil
	began   time.Duration
	victims []collect.Segment // the round's victims that have not been started
	moving  []*block          // blocks of the victims that have been started
	moved   int64
	err     error // why the round moves nothing more

	cold, pages *segment // open for relocated blocks, and for the map
	root        block    // the map
	paced       struct{ written, stored int64 }
}

func newCollector(g layout.Geometry) collector {
	return collector{core: collect.New(collect.Config{Busy: collect.Busy, Idle: collect.Idle, MaxMapSegments: 8}, g), root: block{head: true}}
}

// noteOnce adds to the history, unless the volume's last note was the same.
func (v *volume) noteOnce(text string) {
	if text != v.lastNote {
		v.cell.note("volume %d %s", v.id, text)
	}
	v.lastNote = text
}

// collect is one step of the collector. It cannot work while the writer's stripes wait for a segment or for
// a stalled server, because its own stripes are ordered after them.
func (v *volume) collect() {
	idle := v.cell.clock - v.endedAt
	due := v.woken || idle >= interval || idle >= shortInterval && v.core.Level() >= backpressure.Short
	if !v.collecting && due {
		v.core.Begin(true)
		v.collecting, v.woken = true, false
	}
	if v.collecting && v.round == nil && !v.blocked() {
		v.plan()
	}
	if v.round == nil || v.blocked() {
		return
	}
	if v.round.Compact {
		v.compact()
	} else {
		v.relocate()
	}
	if v.err != nil || len(v.victims)+len(v.moving) == 0 {
		v.finishRound()
	}
}

// plan reports to the leader and starts the next round, or ends the collection.
func (v *volume) plan() {
	var u *collect.Usage
	for again := true; again; {
		target := v.core.Target()
		v.returnUnneeded()
		u = v.measure()
		v.report(v.core.Report(u, v.starved))
		again = v.core.OwesSpace() || v.core.Target() != target
	}
	r, err := v.core.Plan(v.cell.now(), u)
	if r != nil && len(r.Victims) > 0 && !r.Compact && v.reserve(r, r.Victims) && v.cold.geometry != r.Geometry {
		r, err = v.core.Replan(v.cell.now(), u, r, v.cold.geometry)
	}
	v.round, v.began, v.moved, v.err = r, v.cell.clock, 0, nil
	switch {
	case r != nil:
		written := int64(v.written) * blockBytes
		v.limit = v.core.Start(r, written-v.paced.written, v.stored-v.paced.stored)
		v.paced.written, v.paced.stored = written, v.stored
		v.victims, v.moving = r.Victims, nil
	case err != nil:
		v.finished(err)
	default:
		v.endCollection(nil)
	}
}

func (v *volume) report(r backpressure.Report) {
	v.failNext = v.core.Answered(v.cell.report(v, r))
}

// returnUnneeded seals the open segments that the core names.
func (v *volume) returnUnneeded() {
	for _, open := range append(v.openForWrites(), &v.pages) {
		if s := *open; s != nil {
			unsealed := collect.Unsealed{ID: s.id, Written: s.stored(), Unused: s.length*int64(len(s.servers)) - s.stored(), Map: s.isMap}
			if len(v.core.Unneeded([]collect.Unsealed{unsealed}, v.starved)) > 0 {
				v.end(open)
			}
		}
	}
	if v.starved || v.core.OwesSpace() {
		v.flush()
	}
	v.core.Returned()
}

func (v *volume) measure() *collect.Usage {
	u := &collect.Usage{Head: layout.Seq(v.cell.lastID), Newest: v.cell.lastID, Stripes: int64(v.written), Stamp: v.stamp, Busy: true}
	for _, s := range v.segments {
		live := layout.Blocks(int64(s.live) * blockBytes)
		described := collect.Segment{ID: s.id, Live: live, Stored: s.stored(), Shards: len(s.servers), Last: layout.Seq(s.id), Compact: s.held > 0}
		switch {
		case !s.sealed:
			u.Unsealed += live
		case s.isMap:
			u.Pages = append(u.Pages, collect.Pages{ID: s.id, Live: live, Stored: s.stored()})
		case described.Compact:
			u.Compactable = append(u.Compactable, described)
		default:
			u.Own = append(u.Own, described)
		}
	}
	return u
}

// reserve gets the segment for a round's next victims, and reports whether there is one.
func (v *volume) reserve(r *collect.Round, victims []collect.Segment) bool {
	var length layout.ShardOffset
	if r.Level >= backpressure.Short && v.cell.rules.victim && len(victims) > 0 {
		length = victims[0].Length(r.Geometry.K)
	}
	if v.cold != nil && len(v.cold.blocks) > 0 && v.cold.length-v.cold.written() < int64(length) {
		v.end(&v.cold)
	}
	if v.cold == nil {
		v.cold = v.cell.allocate(v, request{purpose: layout.ForUpkeep, length: length})
	}
	return v.cold != nil
}

// liveIn returns the live blocks of some segments.
func (v *volume) liveIn(victims []collect.Segment) (list []*block) {
	for _, id := range collect.IDs(victims) {
		if i := slices.IndexFunc(v.segments, func(s *segment) bool { return s.id == id }); i >= 0 {
			for _, b := range v.segments[i].blocks {
				if b.in == v.segments[i] && (b.head || b.snapshot) {
					list = append(list, b)
				}
			}
		}
	}
	return list
}

// relocate moves one step's worth of a round's blocks.
func (v *volume) relocate() {
	rate := v.round.Rate(collect.Activity{Writes: true})
	if rate == 0 {
		rate = urgentRate
	}
	for budget := min(rate, urgentRate) / int64(time.Second/step); budget > 0 && len(v.victims)+len(v.moving) > 0; {
		if len(v.moving) == 0 {
			if !v.beginVictims() {
				v.err = errNoSpace
				return
			}
			continue
		}
		if b := v.moving[0]; b.head && !b.snapshot && b.in != nil && b.in.sealed {
			if !v.reserve(v.round, nil) {
				v.err = errNoSpace
				return
			}
			v.append(&v.cold, b)
			v.moved += blockBytes
			budget -= blockBytes
		}
		v.moving = v.moving[1:]
	}
}

// beginVictims lists the blocks to move next, and reports whether there is room for them.
func (v *volume) beginVictims() bool {
	n := len(v.victims)
	if v.round.Level >= backpressure.Short && v.cell.rules.victim {
		if !v.reserve(v.round, v.victims) || v.cold.geometry.K < v.round.Geometry.K {
			return false
		}
		n = collect.Next(v.victims, v.cold.geometry.K, layout.ShardOffset(v.cold.length-v.cold.written()))
	}
	v.moving, v.victims = v.liveIn(v.victims[:n]), v.victims[n:]
	if v.round.Level < backpressure.Short { // Block order takes from all victims in turn.
		v.random.Shuffle(len(v.moving), func(i, j int) { v.moving[i], v.moving[j] = v.moving[j], v.moving[i] })
	}
	return true
}

// compact copies the blocks of segments that the snapshot holds: all of them, or none.
func (v *volume) compact() {
	list := v.liveIn(v.victims)
	v.victims = nil
	var copies []*segment
	for left := int64(len(list)); left > 0 && v.err == nil; {
		if s := v.cell.allocate(v, request{purpose: layout.ForUpkeep}); s != nil {
			copies = append(copies, s)
			left -= s.length / (blockBytes / int64(s.geometry.K))
		} else {
			v.err, list = errNoSpace, nil
		}
	}
	v.moved = int64(len(list)) * blockBytes
	for _, s := range copies {
		for ; len(list) > 0 && !s.full(); list = list[1:] {
			s.append(list[0])
		}
		v.seal(s)
	}
}

// finishRound records a root, which writes the map and retires the segments without live blocks.
func (v *volume) finishRound() {
	v.end(&v.cold)
	v.victims, v.moving = nil, nil
	if !v.flush() {
		return // The next step tries again.
	}
	if v.err != nil && v.moved == 0 && len(v.round.Dead)+len(v.round.MapSegments) == 0 {
		v.finished(v.err)
		return
	}
	if v.pages == nil {
		v.pages = v.cell.allocate(v, request{purpose: layout.ForNeed, isMap: true})
	}
	if v.pages == nil {
		v.finished(errNoSpace)
		return
	}
	v.pages.append(&v.root)
	if v.pages.full() {
		v.end(&v.pages)
	}
	for _, s := range slices.Clone(v.segments) {
		if s.sealed && s.live == 0 {
			v.retire(s)
		}
	}
	v.finished(v.err)
}

func (v *volume) finished(err error) {
	v.end(&v.cold)
	o := collect.Outcome{Moved: v.moved, Took: v.cell.clock - v.began + step, Err: err, Waiting: v.starved}
	if !v.core.Finished(v.cell.now(), v.round, o) {
		v.noteOnce("finds no room for a round")
		v.endCollection(err)
	}
	v.round = nil
}

func (v *volume) endCollection(err error) {
	avoiding := slices.ContainsFunc(v.cell.servers, func(s *server) bool { return v.cell.avoided(s) && v.cell.clock < s.failsAt+avoidFor })
	if r, send := v.core.End(err, v.starved, avoiding || !v.cell.rules.stuck); send {
		v.report(r)
	}
	v.end(&v.cold)
	v.collecting, v.endedAt, v.limit = false, v.cell.clock, 0
}
