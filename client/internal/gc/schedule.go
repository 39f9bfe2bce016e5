package gc

import (
	"time"

	"strake/internal/task"
)

const (
	// DefaultInterval is how often a writer checks whether its volume needs cleaning.
	DefaultInterval = 5 * time.Second
	// An unchanged volume is checked every idleIntervals intervals, because snapshots may have
	// been removed.
	idleIntervals = 3
	// shortInterval is how soon a changed volume is checked while space is short.
	shortInterval = 200 * time.Millisecond
	// The delay after a background collection that failed doubles up to maxErrorDelay, and up to
	// maxShortErrorDelay while space is short.
	maxErrorDelay      = time.Minute
	maxShortErrorDelay = 2 * time.Second
)

// run collects in the background: periodically, and whenever the writer or the metadata
// service asks for it.
func (c *Collector) run() {
	defer close(c.background)
	defer c.cfg.Writer.WaitForSpace(false)
	rt, interval := c.cfg.RT, c.cfg.Interval
	due, last, idle, failures := rt.Now().Add(interval), c.cfg.Map.Applied(), 0, 0
	for {
		wait := due.Sub(rt.Now())
		if c.short.Load() {
			wait = min(wait, shortInterval)
		}
		asked := task.WaitFor(c.ctx, rt, c.cfg.Writer.CollectRequests(), wait)
		if c.ctx.Err() != nil {
			return
		}
		changed := c.cfg.Map.Applied() != last
		if !asked && !changed {
			if rt.Now().Before(due) {
				continue
			}
			due, idle = rt.Now().Add(interval), idle+1
			if idle < idleIntervals {
				continue
			}
		}
		err := c.collect(c.ctx, &collection{background: true, busy: changed})
		last, idle, due = c.cfg.Map.Applied(), 0, rt.Now().Add(interval)
		if changed || asked || err != nil {
			idle = idleIntervals // check again as soon as the writes stop, or the delay is over
		}
		if err == nil {
			failures = 0
		} else if c.ctx.Err() == nil {
			c.cfg.Log.Warn("cleaning failed", "volume", c.cfg.Volume, "err", err)
			failures++
			due = rt.Now().Add(max(interval, task.Backoff{First: 2 * interval, Max: maxErrorDelay}.Delay(failures)))
			_ = rt.Sleep(c.ctx, task.Backoff{First: shortInterval, Max: maxShortErrorDelay}.Delay(failures)) // the loop checks the context
		}
	}
}
