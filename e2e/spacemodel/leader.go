package main

import (
	"cmp"
	"slices"
	"time"

	"strake/internal/layout"
	"strake/internal/space/backpressure"
	"strake/internal/space/fit"
	"strake/internal/space/govern"
)

// epoch is the epoch of every writer.
const epoch = 1

// lead does the leader's periodic work.
func (c *cell) lead() {
	c.free()
	c.rebuild()
	if c.clock%time.Second != 0 || !c.governor.Tick(c.now()) {
		return
	}
	for _, v := range c.volumes {
		last, _ := c.governor.Last(v.id, epoch)
		v.woken = v.woken || c.governor.Short(c.now(), v.scopes()) && c.now().Sub(last.At) >= govern.ReportAge
	}
}

// limits computes a volume's limits from the state of the cell.
func (c *cell) limits(v *volume) *govern.Limits {
	pools := c.governor.Pools(func(layout.VolumeID) layout.Epoch { return epoch })
	tier, quota := &govern.Tier{Pool: pools[v.scopes()[0]]}, &govern.Quota{Pool: pools[v.scopes()[1]]}
	pendingFree := map[*server]int64{}
	for _, s := range c.pending {
		tier.Pool.Coming += s.pendingFree() * int64(len(s.servers))
		for _, on := range s.servers {
			if !slices.ContainsFunc(s.servers, func(on *server) bool { return c.down(on) && !on.lost }) {
				pendingFree[on] += s.pendingFree()
			}
		}
	}
	for _, s := range c.servers {
		if !s.lost && (c.rules.reserve || !c.avoided(s)) {
			tier.Servers++
		}
		if !c.down(s) {
			free := s.total - s.used - int64(backpressure.DataFloor.Bytes(uint64(s.total)))
			tier.Cell.Devices = append(tier.Cell.Devices, fit.Device{Server: s.id, Total: uint64(s.total), Used: uint64(s.used), Free: free})
			tier.Coming = append(tier.Coming, pendingFree[s])
		} else if !s.lost {
			tier.Down += s.total
			c.governor.SawDown(c.now(), layout.Hot)
		}
	}
	if !c.rules.devices {
		spreadEvenly(tier.Cell.Devices)
	}
	if v.quota == 0 {
		quota = nil
	} else {
		quota.Left, quota.Slack = v.quota-v.charged(), v.quota/8+8<<20
	}
	return govern.LimitsOf(govern.Volume{ID: v.id, Epoch: epoch, Tenant: v.tenant, Geometry: c.geometry}, tier, quota)
}

// spreadEvenly makes the sum of the devices' free space look usable.
func spreadEvenly(devices []fit.Device) {
	var sum int64
	for _, d := range devices {
		sum += max(d.Free, 0)
	}
	for i := range devices {
		devices[i].Free = sum / int64(len(devices))
	}
}

// report is the leader's side of a collector's report.
func (c *cell) report(v *volume, r backpressure.Report) backpressure.Answer {
	c.governor.Record(c.now(), v.id, epoch, v.scopes(), r)
	limits := c.limits(v)
	a, shortageBegins := c.governor.Answer(c.now(), limits)
	var stored int64
	var writers []govern.Writer
	for _, other := range c.volumes {
		if scopes := other.scopes(); slices.Contains(scopes[:], limits.Refusing().Scope) {
			stored += other.charged()
			writers = append(writers, govern.Writer{Volume: other.id, Epoch: epoch, Stamp: other.stamp})
			other.woken = other.woken || shortageBegins
		}
	}
	if r.Stuck() && !a.Reclaiming {
		var remind layout.VolumeID
		a.Reclaiming, remind = c.governor.KeepsWaiting(c.now(), limits, stored, writers)
		if remind != 0 {
			c.volumes[remind-1].woken = true
		}
	}
	a.Reclaiming = a.Reclaiming && c.rules.reclaiming
	return a
}

// request asks for a segment whose shards have at least a length.
type request struct {
	purpose  layout.Purpose
	length   layout.ShardOffset
	failover bool // for stripes that must move in a full cell
	isMap    bool
}

// allocate returns a new segment, or nil if there is no room. The leader's core returns a grant, which
// limits the segment's size, and lists the attempts to place it. Each attempt has a least k, and a floor:
// the part of each device that must stay free.
func (c *cell) allocate(v *volume, r request) *segment {
	grant := c.governor.Grant(c.now(), c.limits(v))
	length := max(grant.Data, r.length)
	switch {
	case r.failover:
		length = r.length
	case r.purpose == layout.ForUpkeep:
		length, r.length = grant.Longest, min(r.length, grant.Longest)
	case r.purpose == layout.ForData && int64(length)*int64(c.geometry.Shards()) > grant.Bytes:
		return nil
	}
	availableK := govern.DataShards(c.geometry, max(len(c.serving(true)), int(c.geometry.M)+1))
	for _, attempt := range grant.Attempts(r.purpose, availableK) {
		s := c.place(attempt, r, length, max(r.length, min(length, grant.Least)))
		if s == nil {
			continue
		}
		c.lastID++
		s.id, s.volume, s.isMap = c.lastID, v, r.isMap
		v.segments = append(v.segments, s)
		for _, on := range s.servers {
			on.used += s.length
		}
		if r.purpose == layout.ForData {
			c.governor.Served(v.id)
			v.width = c.width(&grant)
		}
		if r.failover {
			c.note("volume %d fails over to a %v segment from the reserve", v.id, s.geometry)
		}
		v.woken = v.woken || !r.isMap && c.limits(v).Tightest().Level() >= backpressure.Filling
		return s
	}
	return nil
}

// place returns the widest segment that an attempt allows, with the longest shards for that width.
func (c *cell) place(a govern.Attempt, r request, longest, least layout.ShardOffset) *segment {
	if a.Floor == backpressure.DataFloor {
		least = longest
	}
	for g := c.geometry; g.K >= a.LeastK; g.K-- {
		if r.failover && c.rules.failover {
			longest = govern.Widened(r.length, c.geometry, g.K)
			least = longest
		}
		for length := longest; ; length = max(backpressure.WholeBlocks(int64(length/2)), least) {
			bytes := max(int64(length), blockBytes/int64(g.K))
			list := c.withRoom(a.Floor, bytes, func(s *server) bool { return !c.avoided(s) })
			if len(list) <= int(g.M) || len(list) < g.Shards() && a.AnyServer {
				list = c.withRoom(a.Floor, bytes, func(s *server) bool { return !s.away })
			}
			if len(list) >= g.Shards() {
				return &segment{geometry: g, servers: list[:g.Shards()], length: bytes}
			}
			if length == least {
				break
			}
		}
	}
	return nil
}

// withRoom returns the usable servers that can take a shard above a floor, the emptiest first.
func (c *cell) withRoom(floor backpressure.Floor, length int64, usable func(*server) bool) (list []*server) {
	above := func(s *server) int64 { return s.total - s.used - int64(floor.Bytes(uint64(s.total))) }
	for _, s := range c.servers {
		if usable(s) && above(s) >= length {
			list = append(list, s)
		}
	}
	slices.SortStableFunc(list, func(a, b *server) int { return cmp.Compare(above(b), above(a)) })
	return list
}
