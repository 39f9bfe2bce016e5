package write

import (
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/plantedbug"
	"strake/proto/frame"
)

// sync starts a round of syncs once all stripes up to the flush goal are stored. A round sends one Sync to
// each device that has non-durable appends. Only one round runs at a time, and flushes that arrive during it
// share the next.
func (c *Core) sync(now time.Duration) {
	c.autoFlush(now)
	goal := c.goal()
	if goal == 0 || len(c.round) > 0 || !c.storedThrough(goal) {
		return
	}
	for _, s := range c.open {
		c.mark(s)
	}
	for _, s := range c.closed {
		if s.state == full && s.live > 0 {
			c.mark(s)
		}
	}
	for _, d := range c.round {
		d.sync.SentAt, d.resendAt = now, 0
		c.do(Action{Kind: SendSync, Sync: d.sync})
	}
}

// autoFlush starts a flush of the whole log when the held payload reaches SyncBytes (more for a wide
// writer) or half the memory cap, when half of what a failover may have to move is unflushed, when the oldest stripe is SyncAfter old, or
// during a release.
func (c *Core) autoFlush(now time.Duration) {
	if c.autoFlushSeq > c.flushed || c.log.Len() == 0 {
		return
	}
	large := c.held >= min(c.cfg.MemoryCap/2, max(SyncBytes, int64(c.Width())*syncBytesPerSegment)) || c.Unflushed() >= c.movable()/2
	if large || now-(*c.log.At(0)).cutAt >= SyncAfter || c.releasing {
		c.autoFlushSeq = c.lastSeq
	}
}

// goal returns the lowest seq for which a flush is wanted, or 0 if there is none.
func (c *Core) goal() layout.Seq {
	goal := layout.Seq(0)
	want := func(seq layout.Seq) {
		if seq > c.flushed && (goal == 0 || seq < goal) {
			goal = seq
		}
	}
	want(c.autoFlushSeq)
	if c.durables.Len() > 0 {
		want(c.durables.At(0).seq)
	}
	if c.flushes.Len() > c.unresolved {
		want(c.flushes.At(0).target)
	}
	if c.ackFlushes.Len() > 0 {
		want(c.ackFlushes.At(0).target)
	}
	return goal
}

// storedThrough reports whether all participants have the current copies of all stripes up to seq.
func (c *Core) storedThrough(seq layout.Seq) bool {
	if c.moving.Len() > 0 && (*c.moving.At(0)).stripe.Seq() <= seq {
		return false
	}
	for _, e := range c.flight {
		if e.stripe.Seq() <= seq {
			return false
		}
	}
	return true
}

// mark adds a segment's shards that have non-durable appends to the round.
func (c *Core) mark(s *segment) {
	for i := range s.shards {
		sh := &s.shards[i]
		d := sh.device
		if sh.dirty <= sh.synced || d.sync != nil && len(d.sync.Shards) == frame.MaxSyncShards {
			continue
		}
		if d.sync == nil {
			c.syncID++
			d.sync = c.newSync()
			d.sync.ID, d.sync.Server, d.sync.Device, d.sync.Incarnation = c.syncID, d.server.id, d.id, sh.Incarnation
			c.round = append(c.round, d)
		}
		key := layout.ShardKey{Segment: s.pub.ID, Shard: layout.ShardIndex(i)}
		d.sync.Shards = append(d.sync.Shards, frame.ShardRef{ShardKey: key, Generation: sh.Generation})
		d.sync.covers = append(d.sync.covers, mark{s, layout.ShardIndex(i), sh.stored})
	}
}

func (c *Core) newSync() *Sync {
	if n := len(c.freeSyncs); n > 0 {
		s := c.freeSyncs[n-1]
		c.freeSyncs = c.freeSyncs[:n-1]
		return s
	}
	return new(Sync)
}

// Synced answers a SendSync.
func (c *Core) Synced(now time.Duration, id SyncID, err error) {
	if c.err != nil {
		return
	}
	f := faultOf(err)
	if plantedbug.Is(plantedbug.FlushErrorDropped) && f != fatal {
		f = none
	}
	if f == fatal {
		c.end(errs.Wrap(err, "sync"))
		return
	}
	d := c.syncing(id)
	if d == nil {
		return // the server was abandoned in the meantime
	}
	if f == retryable {
		d.resendAt = now + overloadedWait
		return
	}
	s := d.sync
	d.sync, c.round = nil, remove(c.round, d)
	first := s.covers[0]
	if f == none {
		for _, m := range s.covers {
			sh := &m.seg.shards[m.shard]
			sh.synced = max(sh.synced, m.stored)
			if plantedbug.Is(plantedbug.SyncCoversLater) {
				sh.synced = sh.stored
			}
		}
	} else {
		c.fault(now, f, &first.seg.shards[first.shard], first.seg)
	}
	*s = Sync{Shards: s.Shards[:0], covers: s.covers[:0]}
	c.freeSyncs = append(c.freeSyncs, s)
	c.step(now)
}

func (c *Core) syncing(id SyncID) *device {
	for _, d := range c.round {
		if d.sync.ID == id {
			return d
		}
	}
	return nil
}
