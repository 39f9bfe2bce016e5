package write

import (
	"slices"
	"time"

	"strake/internal/layout"
)

// Outstanding is a request that a participant has not answered.
type Outstanding struct {
	Server layout.ServerID
	Device layout.DeviceID
	Sync   bool
	Bytes  int // the size of an append's unit
	SentAt time.Duration
}

// Scan returns the oldest outstanding append and the sync of each device, if they are a few milliseconds old.
// It returns nothing until the next scan is due. The shell calls it before each Tick.
func (c *Core) Scan(now time.Duration) []Outstanding {
	if c.err != nil || now < c.scanAt {
		return nil
	}
	return c.sentBy(now - scanEvery)
}

func (c *Core) sentBy(at time.Duration) (list []Outstanding) {
	for _, e := range c.flight { // in the order in which they were sent
		for p := e.parts &^ e.stored; p != 0 && e.stripe.SentAt <= at; p &= p - 1 {
			i, _ := p.Nth(0)
			sh := &e.seg.shards[i]
			if !slices.ContainsFunc(list, func(o Outstanding) bool { return o.Device == sh.Device }) {
				list = append(list, Outstanding{Server: sh.Server, Device: sh.Device, Bytes: int(e.stripe.Header.Shape.Unit), SentAt: e.stripe.SentAt})
			}
		}
	}
	for _, d := range c.round {
		if d.sync.SentAt <= at {
			list = append(list, Outstanding{Server: d.server.id, Device: d.id, Sync: true, SentAt: d.sync.SentAt})
		}
	}
	return list
}

// Leave abandons the server of a request from Scan, and makes it suspect. It does nothing, and
// returns false, if the request is no longer outstanding.
func (c *Core) Leave(now time.Duration, o Outstanding) bool {
	if c.err != nil || !slices.Contains(c.sentBy(o.SentAt), o) {
		return false
	}
	v := c.peers.server(o.Server)
	v.suspect = true
	c.noteFailure(v)
	c.abandonServer(now, v)
	c.step(now)
	return true
}

// SetSuspects replaces the list of the servers that the shell suspects. They are avoided like failed ones.
func (c *Core) SetSuspects(ids []layout.ServerID) {
	for _, v := range c.peers.order {
		v.suspect = v.suspect && slices.Contains(ids, v.id)
	}
	for _, id := range ids {
		if v := c.peers.server(id); !v.suspect {
			v.suspect = true
			c.noteFailure(v)
		}
	}
}

// CanAvoid reports whether a server is suspect, and a failover could move writes off it. It returns false once
// the metadata service has placed a segment on it although the request said to avoid it.
func (c *Core) CanAvoid(id layout.ServerID) bool {
	v := c.peers.server(id)
	forced := func(s *segment) bool { return s.onServer(v) && s.knownFailures >= v.failure }
	return v.suspect && !slices.ContainsFunc(slices.Concat(c.open, c.spares, c.closed), forced)
}

// HasSpare reports whether a spare avoids all suspect and failed servers.
func (c *Core) HasSpare(now time.Duration) bool {
	return slices.ContainsFunc(c.spares, func(s *segment) bool { return s.healthy(now) })
}

// Avoiding reports whether new segments avoid any server.
func (c *Core) Avoiding(now time.Duration) bool { return len(c.peers.avoided(now)) > 0 }

// replaceUnwanted closes an unwanted segment once a better spare can take its place, so that no write waits
// for the replacement.
func (c *Core) replaceUnwanted(now time.Duration) {
	unwanted := slices.IndexFunc(c.open, func(s *segment) bool { return !c.usable(now, s) })
	next := slices.IndexFunc(c.spares, func(s *segment) bool { return s.healthy(now) })
	if unwanted >= 0 && next >= 0 && c.usable(now, c.spares[next]) {
		c.close(c.open[unwanted], full)
	}
}

// usable reports whether a segment is healthy, and was not narrowed to avoid a server that has since
// recovered. A narrow segment is still usable for stripes of a few blocks, which take the same space at any
// width.
func (c *Core) usable(now time.Duration, s *segment) bool {
	returned := func(id layout.ServerID) bool { return !c.peers.server(id).avoided(now) }
	wideStripes := c.consumed.Payload >= c.consumed.Stripes*int64(c.cfg.Geometry.K)*layout.BlockSize
	return s.healthy(now) && !(wideStripes && slices.ContainsFunc(s.narrowedFor, returned))
}
