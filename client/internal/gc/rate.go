package gc

import (
	"context"
	"time"

	"strake/client/internal/gc/clean"
	"strake/client/internal/writer/write"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/space/backpressure"
	"strake/internal/space/collect"
	"strake/internal/task"
)

// writeWindow is how long after a write the application counts as writing.
const writeWindow = time.Second

// pause waits until a round may move the given number of bytes.
func (c *Collector) pause(ctx context.Context, r *round, bytes int64) error {
	rate := c.rate(r)
	if rate == 0 {
		return errs.Wrap(ctx.Err(), "relocate")
	}
	return c.limiter.wait(ctx, c.cfg.RT, bytes, rate)
}

// rate returns how many bytes a second a round may move now, or 0 if there is no limit.
func (c *Collector) rate(r *round) int64 {
	now := c.cfg.RT.Now()
	return r.Rate(collect.Activity{OthersRead: c.cfg.OthersReading(now), Writes: c.wroteWithin(writeWindow), Reshapes: c.reshaping,
		WideRate: c.wideWrites.rate(now, c.cfg.Writer.Consumed().Wide)})
}

// rateMeter turns a growing total into a rate.
type rateMeter struct {
	at            time.Time
	total, latest int64
}

// rate returns the growth a second, over the last completed period of at least writeWindow.
func (m *rateMeter) rate(now time.Time, total int64) int64 {
	if period := now.Sub(m.at); period >= writeWindow {
		*m = rateMeter{at: now, total: total, latest: int64(float64(total-m.total) / period.Seconds())}
	}
	return m.latest
}

// class returns the class of a round's reads. The application's writes block until an urgent round has
// freed space, so such a round reads in the volume's class instead of the background class.
func (c *Collector) class(r *round) layout.Class {
	if r.Level == backpressure.Urgent {
		return c.cfg.Class()
	}
	return layout.ClassBackground
}

// A relocation of an urgent round holds urgentRows rows or urgentExtents extents, whichever is
// more. Its I/O shares the devices' queues with the tenant's other volumes, whose writes would
// wait behind a full batch of scattered blocks.
const (
	urgentRows    = 64
	urgentExtents = 32
)

// batchBlocks returns how many blocks one relocation holds at most.
func (c *Collector) batchBlocks() layout.BlockCount {
	return layout.BlockCount(c.core.Geometry.K) * c.cfg.BatchRows
}

// urgentBlocks returns how many of a list's blocks an urgent round may relocate at once.
func (c *Collector) urgentBlocks(list []clean.Live) (n layout.BlockCount) {
	for _, e := range list[:min(len(list), urgentExtents)] {
		n += e.Count
	}
	return max(n, layout.BlockCount(c.core.Geometry.K)*urgentRows)
}

// activity records when the Collector last saw a counter change.
type activity struct {
	count   uint64
	changed time.Time
}

// changedWithin takes the counter's value, and reports whether a change was seen in the last d.
func (a *activity) changedWithin(now time.Time, count uint64, d time.Duration) bool {
	if count != a.count {
		*a = activity{count, now}
	}
	return !a.changed.IsZero() && now.Sub(a.changed) < d
}

// wroteWithin reports whether the Collector has noticed a write of the application in the
// last d.
func (c *Collector) wroteWithin(d time.Duration) bool {
	return c.writes.changedWithin(c.cfg.RT.Now(), c.cfg.Writer.Writes(), d)
}

// busy reports whether the volume counts as being written. A volume whose writer spreads large writes over
// several open segments counts as busy until the writer is back to one. Those segments mix the data of
// successive bursts, so cleaning to the idle goal would move much data that is about to be deleted.
func (c *Collector) busy() bool {
	wide := c.wideBursts.changedWithin(c.cfg.RT.Now(), uint64(c.cfg.Writer.Consumed().Wide), write.NarrowAfter)
	return c.wroteWithin(c.cfg.Interval) || wide
}

// limiter spreads bytes over time. Idle time earns no credit. Unlike a token bucket, it charges each
// request at the rate in effect at that moment. A bucket would apply a new rate to bytes that were already
// charged.
type limiter struct{ next time.Time }

// wait blocks until n more bytes are due at a rate in bytes a second.
func (l *limiter) wait(ctx context.Context, rt task.Runtime, n, rate int64) error {
	if now := rt.Now(); l.next.After(now) {
		_ = rt.Sleep(ctx, l.next.Sub(now)) // ctx is checked below
	} else {
		l.next = now
	}
	l.next = l.next.Add(time.Duration(n) * time.Second / time.Duration(rate))
	return errs.Wrap(ctx.Err(), "wait for the cleaning rate limit")
}
