package collect

import (
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/space/backpressure"
)

const (
	// RetryDelay is the pause after a [Round] that found no room. The segments that the last map root
	// has retired are usually deleted by then.
	RetryDelay = 100 * time.Millisecond
	// briefWait is how long a collection (a series of rounds) retries when it is out of space. That covers
	// the lag of the leader's statistics. The collector then reports that it cannot free space, which makes
	// all writers seal their open segments and release the unused space.
	briefWait = 3 * time.Second
	// longWait replaces briefWait if no write is waiting, but a caller waits for the collection and would
	// get an error.
	longWait = 10 * time.Second
	// While space is short, an open segment is sealed if its unused space exceeds 1/idleDivisor of the
	// headroom. The value matches collectorShare in package govern.
	idleDivisor = 8
)

// Config is the policy of a Core.
type Config struct {
	Busy, Idle     Goal // the goals while the application is writing, and while it is not
	MaxMapSegments int  // above this count, map pages are packed even if that frees little
}

// Core makes the decisions for the collector of one volume. It is not safe for concurrent use.
//
// To run a collection, call Begin. Then call Target, Report, Answered, Plan, Start and Finished for each
// round, and finally call End.
type Core struct {
	// Geometry is the volume's geometry. The caller changes it between rounds.
	Geometry layout.Geometry

	cfg          Config
	target       layout.Geometry     // the geometry that relocated blocks get
	report       backpressure.Report // the last report, corrected to what was actually reclaimable
	answer       backpressure.Answer // the leader's answer to that report
	lastShortage uint64              // the number of the last shortage for which the writer sealed its open segments
	stuck        bool                // the last collection failed at the level Urgent, and no round has succeeded since
	limit        int64               // throttles the application's writes, in bytes per second; 0 means unlimited
	pace         Pace
	skipped      skipList
	repacking    repacking
	run          collection
}

// collection is the state that one collection keeps between rounds.
type collection struct {
	number     int  // starts at 1
	background bool // no caller waits for the result
	rounds     int  // number of rounds started
	pass       pass
	tried      map[attempt]bool // attempts made by the rounds that are not part of a pass
	maxVictims int              // maximum number of victims in one compaction
	// refusedAt is when allocations began to be refused for lack of space. Any progress resets it to zero.
	// While the refusals last, victims with at most maxLive live blocks are preferred.
	refusedAt time.Time
	maxLive   layout.BlockCount
}

// New returns the Core of a volume.
func New(cfg Config, g layout.Geometry) *Core {
	return &Core{Geometry: g, cfg: cfg, target: g, skipped: skipList{}}
}

// Begin starts a collection.
func (c *Core) Begin(background bool) {
	c.run = collection{number: c.run.number + 1, background: background, tried: map[attempt]bool{}, maxVictims: maxCompacted}
}

// Level returns how scarce space is, according to the leader's last answer.
func (c *Core) Level() backpressure.Level {
	level := c.answer.Level()
	unreported := c.stuck || !c.run.background // Reports show neither a stuck collector's reclaimable space nor a waiting caller.
	if level == backpressure.Short && unreported {
		return backpressure.Urgent
	}
	return level
}

// Target updates and returns the geometry for relocated blocks. It is the volume's geometry, with k capped
// by the leader's last answer.
func (c *Core) Target() layout.Geometry {
	c.target = c.Geometry
	if c.answer.DataShards > 0 {
		c.target.K = min(c.target.K, c.answer.DataShards)
	}
	return c.target
}

// Unsealed is a segment that the volume's writer holds. Sizes are in bytes with parity.
type Unsealed struct {
	ID              layout.SegmentID
	Written, Unused int64
	Map             bool
	Shards          int
}

// Unneeded returns the open segments that the writer should seal. When the leader announces a new shortage,
// these are all of them. If writes are blocked, they include the data segments, because only sealed
// segments can be collected. While space is short, they include the segments with much unused space.
func (c *Core) Unneeded(list []Unsealed, waiting bool) (ids []layout.SegmentID) {
	for _, s := range list {
		idle := c.answer.Level() == backpressure.Short && s.Unused > c.answer.Headroom/idleDivisor
		if c.OwesSpace() || waiting && !s.Map || idle {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// OwesSpace reports whether the writer has yet to seal its open segments for the current shortage.
func (c *Core) OwesSpace() bool { return c.answer.Shortage != 0 && c.answer.Shortage != c.lastShortage }

// Returned notes that the segments which Unneeded has named are sealed.
func (c *Core) Returned() { c.lastShortage = c.answer.Shortage }

// Wasteful returns the unsealed segments of an idle volume, if they hold enough garbage.
func (c *Core) Wasteful(u *Usage, list []Unsealed) (ids []layout.SegmentID) {
	_, needed := Garbage(u.Own, c.Geometry)
	for _, isMap := range []bool{false, true} {
		live := Needs(u.Unsealed, c.Geometry)
		if isMap {
			live = Needs(u.UnsealedPages, c.Geometry)
		}
		var written int64
		var used []layout.SegmentID
		for _, s := range list {
			if s.Map == isMap && s.Written > 0 {
				written += s.Written
				used = append(used, s.ID)
			}
		}
		if c.cfg.Idle.Excess(written-live, needed+live) > 0 {
			ids = append(ids, used...)
		}
	}
	return ids
}

// Report builds the report for the leader from u. waiting says whether writes are waiting for space. A
// stuck collector reports no reclaimable space until a round succeeds, so that no writer waits for it
// forever.
func (c *Core) Report(u *Usage, waiting bool) backpressure.Report {
	needed, garbage := u.totals(c.Geometry)
	reclaimable := Reclaimable(c.skipped.readable(c.emptiable(u, true)), c.target)
	if reclaimable <= min(c.cfg.Idle.Least, Urgent.Least) {
		reclaimable = 0
	}
	c.report = backpressure.Report{Needed: needed, Garbage: garbage, Reclaimable: reclaimable, WriteLimit: c.limit, Waiting: waiting,
		Unmeasured: u.FailedSurveys > 0 && u.FailedSurveys <= transientFailures, Shortage: c.lastShortage, Stamp: u.Stamp, DataShards: c.target.K}
	sent := c.report
	if c.stuck {
		sent.Reclaimable = 0
	}
	return sent
}

// Answered takes the leader's answer to the last report. It reports whether the writes that wait
// must fail, because nothing is going to free space for them.
func (c *Core) Answered(a backpressure.Answer) (fail bool) {
	c.answer = a
	if a.Level() < backpressure.Short {
		c.stuck = false
	}
	return c.report.Stuck() && !c.report.Unmeasured && !a.Reclaiming
}

// Start notes that a round begins, and returns the limit on the application's writes during the round, in
// bytes per second, or 0 for no limit. payload is the number of bytes written since the last call, and
// stored is the space that they took.
func (c *Core) Start(r *Round, payload, stored int64) (limit int64) {
	c.run.rounds++
	c.mark(r, true)
	c.pace.Wrote(payload, stored)
	c.limit = 0
	if c.answer.Collect && !c.answer.Unpaced && r.gain > 0 {
		c.limit = c.pace.Limit(r.live, r.gain, c.answer.Room, c.answer.Headroom)
	}
	return c.limit
}

// Outcome is the result of a round, or of a failed attempt to plan one.
type Outcome struct {
	Moved   int64 // bytes, without parity
	Took    time.Duration
	Err     error
	Waiting bool // writes wait for space
}

// Finished records the outcome of round r. If planning failed, r is nil. It reports whether the
// collection continues. After an error the caller first waits for RetryDelay.
func (c *Core) Finished(now time.Time, r *Round, o Outcome) (again bool) {
	if r != nil && r.Level == backpressure.Urgent {
		c.pace.Moved(o.Moved, o.Took)
	}
	if o.Err == nil || o.Moved > 0 {
		c.run.refusedAt, c.run.maxLive = time.Time{}, 0
	}
	if o.Err == nil {
		c.stuck = false
		if r != nil && r.Compact { // Each compaction writes new maps, so let the batch grow again after a failure.
			c.run.maxVictims = min(2*c.run.maxVictims, maxCompacted)
		}
		return true
	}
	hasNoWaiter := r == nil && c.run.background && c.Level() != backpressure.Urgent || r != nil && r.kind == repack
	if errs.KindOf(o.Err) != errs.NoSpace || hasNoWaiter {
		return false
	}
	if r != nil {
		c.Retry(r)
		if o.Moved == 0 {
			c.refused(r)
		}
	}
	if c.run.refusedAt.IsZero() {
		c.run.refusedAt = now
	}
	if c.run.background || o.Waiting {
		return now.Sub(c.run.refusedAt) < briefWait
	}
	return now.Sub(c.run.refusedAt) < longWait
}

// refused notes that there was no room for the first victim of a round.
func (c *Core) refused(r *Round) {
	if len(r.Victims) > 0 {
		c.run.maxLive = r.Victims[0].Live / 2
	}
}

// Retry lets the collection choose the segments of a round again. The next compaction then takes one
// victim, which needs less room and isolates the victim that caused the failure.
func (c *Core) Retry(r *Round) {
	c.mark(r, false)
	if r.Compact {
		c.run.maxVictims = 1
	}
}

// End ends a collection with its error. If the garbage that was reported cannot be freed now, it
// returns a report that says so, which the caller must send. It returns no report while the writer excludes
// a server after a failover, because that condition is temporary.
func (c *Core) End(err error, waiting, avoiding bool) (_ backpressure.Report, send bool) {
	c.limit = 0
	failed := errs.KindOf(err) == errs.NoSpace || c.run.background && c.run.pass.number > maxPasses
	if !failed || avoiding || c.report.Reclaimable == 0 {
		return backpressure.Report{}, false
	}
	c.stuck = c.Level() == backpressure.Urgent
	c.report.Reclaimable, c.report.Waiting, c.report.Shortage = 0, waiting, c.lastShortage
	return c.report, true
}
