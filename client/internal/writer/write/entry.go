package write

import (
	"time"

	"strake/internal/layout"
)

// entry is a stripe that was cut and is not flushed.
type entry struct {
	stripe    *Stripe     // the current copy
	seg       *segment    // the current copy's segment; nil while displaced and queued in Core.moving
	keptIn    *segment    // an abandoned segment with the only complete copy of an acknowledged stripe, or nil
	parts     layout.Mask // participants of the current copy
	stored    layout.Mask // participants that have stored it
	durable   layout.Mask // participants on which the append itself was durable
	resend    layout.Mask // participants to retry at resendAt
	resendAt  time.Duration
	cutAt     time.Duration
	blocker   layout.ServerID          // the last server whose reply an abandoned copy lacked; 0 if none
	blockedAt time.Duration            // when the stripe began to wait for blocker
	at        [layout.MaxShards]uint32 // each shard's stored count just after it stored this copy
}

// complete reports whether all participants have the current copy.
func (e *entry) complete() bool { return e.seg != nil && e.stored == e.parts }

// blockedOn returns the server that the stripe is waiting for, and since when. If consecutive copies waited
// for the same server, the time is that of the first. The server is 0 if the stripe was displaced with no
// reply outstanding. ok is false if all participants have the current copy.
func (e *entry) blockedOn() (server layout.ServerID, since time.Duration, ok bool) {
	if e.seg == nil && e.blocker == 0 {
		return 0, e.stripe.SentAt, true
	}
	if e.seg == nil {
		return e.blocker, e.blockedAt, true
	}
	i, ok := (e.parts &^ e.stored).Nth(0)
	if !ok {
		return 0, 0, false
	}
	server = e.seg.shards[i].Server
	if server == e.blocker {
		return server, e.blockedAt, true
	}
	return server, e.stripe.SentAt, true
}

// flushable reports whether the stripe is durable on all participants, in the incarnation that stored it.
// Comparing counts is enough, because a shard's counts never span two incarnations (see checkIncarnation).
func (e *entry) flushable() bool {
	if !e.complete() {
		return false
	}
	for p := e.parts &^ e.durable; p != 0; p &= p - 1 {
		i, _ := p.Nth(0)
		if e.at[i] > e.seg.shards[i].synced {
			return false
		}
	}
	return true
}

func (e *entry) blocks() layout.BlockCount { return layout.BlockCount(e.stripe.Header.Blocks) }

// entry returns the unflushed stripe with the given seq, or nil.
func (c *Core) entry(seq layout.Seq) *entry {
	if seq <= c.flushed || seq > c.lastSeq {
		return nil
	}
	return *c.log.At(int(seq - c.flushed - 1))
}

func (c *Core) newEntry() *entry {
	if n := len(c.freeEntries); n > 0 {
		e := c.freeEntries[n-1]
		c.freeEntries = c.freeEntries[:n-1]
		return e
	}
	return new(entry)
}

func (c *Core) freeEntry(e *entry) {
	*e = entry{}
	c.freeEntries = append(c.freeEntries, e)
}

// newStripe returns an empty Stripe, reusing a freed one if possible.
func (c *Core) newStripe() *Stripe {
	if n := len(c.freeStripes); n > 0 {
		s := c.freeStripes[n-1]
		c.freeStripes = c.freeStripes[:n-1]
		return s
	}
	return newStripe()
}
