package reconcile

import (
	"strake/internal/layout"
)

func claimOf(t *Rebuild) slotClaim {
	c := slotClaim{Server: t.Server, Target: t.Device}
	for _, s := range t.Sources {
		c.Sources = append(c.Sources, s.Placement.Device)
	}
	return c
}

// slotsFor returns the slots that a new rebuild competes for. An urgent one waits only for urgent
// ones: the others may be throttled for a long time to protect a latency target.
func (p *Planner) slotsFor(urgent bool) *slotTable {
	if urgent {
		return p.urgentSlots
	}
	return p.slots
}

// takesRebuild reports whether the plan and the cell have room for another rebuild.
func (pl *plan) takesRebuild(urgent bool) bool {
	return !pl.complete() && pl.p.slotsFor(urgent).Total() < pl.p.limits.Rebuild
}

// startRebuild issues a task if its server and devices have free slots, and reports whether it did.
// The caller has checked takesRebuild, and that the segment's task is neither running nor backing off.
func (pl *plan) startRebuild(t Rebuild) bool {
	claim := claimOf(&t)
	if !pl.p.slotsFor(t.Urgent).Fits(claim) {
		return false
	}
	pl.p.slots.Add(claim)
	if t.Urgent {
		pl.p.urgentSlots.Add(claim)
	}
	pl.p.charge(&t)
	pl.issue(t)
	return true
}

// charge counts a task's shard as taken on its target. Many rebuilds can end between two heartbeats, and would
// otherwise fill a device beyond its floor.
func (p *Planner) charge(t *Rebuild) {
	p.incoming[t.Device] += t.growth()
	if f, known := p.figures[t.Device]; known {
		f.Reserved += t.growth()
		p.figures[t.Device] = f
	}
}

// freeSlots releases the slots that startRebuild took.
func (p *Planner) freeSlots(t *Rebuild) {
	claim := claimOf(t)
	p.slots.Remove(claim)
	p.incoming[t.Device] -= t.growth()
	if t.Urgent {
		p.urgentSlots.Remove(claim)
	}
}

// rebuildLoad returns how many thousandths of a server's slots are taken. By a plain count, a full
// server with one device would be preferred to a half idle one with many.
func (pl *plan) rebuildLoad(id layout.ServerID) int {
	server, _ := pl.view.Server(id)
	slots := SlotsOfServer(pl.p.limits.PerTarget, len(pl.view.DevicesInService(&server)))
	return 1000 * pl.p.slots.At(id) / max(1, slots)
}
