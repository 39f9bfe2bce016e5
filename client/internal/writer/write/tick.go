package write

import (
	"slices"
	"time"
)

// Tick runs the timers that have expired.
func (c *Core) Tick(now time.Duration) {
	if c.err != nil {
		return
	}
	if now >= c.scanAt {
		c.scanAt = now + scanEvery
		c.replaceUnwanted(now)
	}
	c.resend(now)
	c.endIdleBurst(now)
	c.cold.retry.passed(now) // only clears the timer; the next RelocationRoom call retries
	c.step(now)
}

// NextTick returns when Tick is next due. ok is false if no timer is set.
func (c *Core) NextTick() (at time.Duration, ok bool) {
	if c.err != nil {
		return 0, false
	}
	want := func(t time.Duration) {
		if !ok || t < at {
			at, ok = t, true
		}
	}
	// A spare may become usable when a server is no longer suspect.
	awaitsSuspect := c.need && slices.ContainsFunc(c.peers.order, func(s *server) bool { return s.suspect })
	if len(c.flight) > 0 || len(c.round) > 0 || awaitsSuspect {
		want(c.scanAt)
	}
	for _, e := range c.flight {
		if e.resend != 0 {
			want(e.resendAt)
		}
	}
	for _, d := range c.round {
		if d.resendAt != 0 {
			want(d.resendAt)
		}
	}
	if c.log.Len() > 0 && c.autoFlushSeq <= c.flushed {
		want((*c.log.At(0)).cutAt + SyncAfter)
	}
	c.placeTick(want)
	if c.Width() > 1 {
		want(c.wide.latest + NarrowAfter)
	}
	if c.cold.retry.at != 0 {
		want(c.cold.retry.at)
	}
	for _, s := range c.closed {
		if c.sealable(s) {
			want(s.retry.at)
		}
	}
	return at, ok
}

// placeTick calls want with each timer that allocations, pending writes and displaced stripes wait for.
func (c *Core) placeTick(want func(time.Duration)) {
	for _, b := range []*backoff{&c.retry, &c.spareRetry} {
		if b.at != 0 && c.mayAllocate() {
			want(b.at)
		}
	}
	if c.pending.Len() == 0 && c.moving.Len() == 0 && c.pauseUntil == 0 {
		return
	}
	switch {
	case c.pauseUntil != 0:
		want(c.pauseUntil)
	case c.pending.Len() > 0 && c.moving.Len() == 0 && !c.need:
		for _, s := range c.open {
			if c.takes(s) {
				want(c.dueAt())
				return
			}
		}
	}
}

// resend retries the appends and syncs whose retry delay has passed.
func (c *Core) resend(now time.Duration) {
	for _, e := range c.flight {
		if e.resend != 0 && now >= e.resendAt {
			c.do(Action{Kind: Retry, Stripe: e.stripe, Shards: e.resend})
			e.resend = 0
		}
	}
	for _, d := range c.round {
		if d.resendAt != 0 && now >= d.resendAt {
			d.resendAt = 0
			c.do(Action{Kind: SendSync, Sync: d.sync})
		}
	}
}
