package write

import (
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
)

// Appended reports one shard's reply to a Cut, Move or Retry. Call it once for each append sent.
func (c *Core) Appended(now time.Duration, r Reply, err error) {
	if c.err != nil {
		return
	}
	f := faultOf(err)
	if f == fatal {
		c.end(errs.Wrap(err, "append seq %d", r.Seq))
		return
	}
	e := c.entry(r.Seq)
	if e == nil || e.seg == nil || e.stripe.Copy != r.Copy || r.Shard >= layout.MaxShards || !(e.parts &^ e.stored).Has(r.Shard) {
		return // the reply is for a copy that no longer counts
	}
	sh := &e.seg.shards[r.Shard]
	switch {
	case f == retryable:
		e.resend, e.resendAt = e.resend.With(r.Shard), now+overloadedWait
	case f != none:
		c.fault(now, f, sh, e.seg)
	case !c.checkIncarnation(now, sh, r.Incarnation):
		c.abandonSegments(now, func(s *segment) bool { return s == e.seg })
	case e.seg != nil: // checkIncarnation may have just abandoned the segment
		c.store(e, sh, r.Shard)
	}
	c.step(now)
}

// store notes that one participant has the current copy.
func (c *Core) store(e *entry, sh *shard, i layout.ShardIndex) {
	sh.stored++
	e.at[i] = sh.stored
	e.stored = e.stored.With(i)
	e.resend = e.resend.Without(i)
	if e.stripe.Durable {
		e.durable = e.durable.With(i)
	} else {
		sh.dirty = sh.stored
	}
	if e.stored == e.parts {
		c.flight = remove(c.flight, e)
		e.seg.flight--
		c.freed = true
		if e.keptIn != nil {
			e.keptIn.kept--
			e.keptIn = nil
		}
	}
}

// checkIncarnation reports whether a reply is from the device's newest known incarnation, and that
// incarnation stored all of the shard's counted appends. A shard with none adopts the reply's incarnation. A
// higher incarnation means that the device restarted and may have lost unsynced appends. In that case, every
// segment in use that has appends from an older incarnation of the device is abandoned.
func (c *Core) checkIncarnation(now time.Duration, sh *shard, inc layout.Incarnation) bool {
	d := sh.device
	if inc == 0 || inc < d.inc {
		return false
	}
	if sh.stored == 0 {
		sh.Incarnation = inc
	}
	if inc > d.inc {
		d.inc = inc
		c.abandonSegments(now, func(s *segment) bool { return s.hasStaleStores(d) })
	}
	return sh.Incarnation == inc
}

// hasStaleStores reports whether the segment has appends that an older incarnation of d stored.
func (s *segment) hasStaleStores(d *device) bool {
	for i := range s.shards {
		sh := &s.shards[i]
		if sh.device == d && sh.stored > 0 && sh.Incarnation < d.inc {
			return true
		}
	}
	return false
}
