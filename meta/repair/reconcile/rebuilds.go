package reconcile

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"strake/internal/layout"
	"strake/meta/placement"
	"strake/meta/placement/topology"
	"strake/meta/state"
)

const (
	// priorityLevels is the number of priority levels in the rebuild queue. Segments are ordered by how many more shards
	// they can lose. Level 0 is served first. Segments whose shards only move come last.
	priorityLevels = layout.MaxParity + 2
	// maxSkipped limits how many segments of one level a plan tries without starting a task.
	maxSkipped = 64
)

// Rebuilds reports whether a rebuild or move of the segment is in flight.
func (p *Planner) Rebuilds(id layout.SegmentID) bool {
	return p.tries[key{kindRebuild, uint64(id)}].running
}

// Recall reports whether a rebuild in flight should be canceled, because its segment has become urgent or its target
// is down. A hung rebuild would otherwise block the segment until the call times out. The cancellation neither counts
// as a failure nor resets earlier ones. After Done, the segment is queued again at its priority level.
func (p *Planner) Recall(view *state.View, t Rebuild, now time.Duration) bool {
	pl := plan{p: p, view: view, now: now}
	if view.Serves(t.Device) && !pl.turnedUrgent(&t) {
		return false
	}
	was := p.tries[t.key()]
	was.recalled = true
	p.tries[t.key()] = was
	return true
}

func (pl *plan) turnedUrgent(t *Rebuild) bool {
	s, ok := pl.view.Segment(t.Segment)
	if !ok || t.Urgent {
		return false
	}
	j, _ := pl.healthOf(&s)
	return j.urgent(&s) && j.recoverable(&s)
}

// Incomplete records that a task has rebuilt every part of its shard that can be decoded. Call it before Done reports
// the task as failed. Another device would get no further, so the shard is retried where it is, after the segment's
// other shards.
func (p *Planner) Incomplete(t Rebuild) {
	was := p.tries[t.key()]
	was.holes = true
	if t.Device != t.Old.Device && !slices.Contains(was.suspects, t.Old.Device) {
		was.suspects = append(was.suspects, t.Old.Device)
	}
	p.tries[t.key()] = was
}

// rebuildFailed records whether a failed rebuild has left its shard incomplete. The first incomplete result for a shard
// counts as progress, so the next shard need not back off.
func (t *try) rebuildFailed(shard layout.ShardIndex) {
	switch {
	case !t.holes:
		t.incomplete = t.incomplete.Without(shard)
	case !t.incomplete.Has(shard):
		t.incomplete, t.failures = t.incomplete.With(shard), 0
	}
}

// declareDeadDevices declares devices dead that have been down for too long, alone or with their server. A server that sends
// heartbeats again does not count as down, even if it is not marked up yet.
func (pl *plan) declareDeadDevices() {
	for d := range pl.view.AllDevices() {
		server, _ := pl.view.Server(d.Server)
		if d.State == state.DeviceDead || (server.Up || pl.heard(server.ID)) && d.State != state.DeviceDown {
			continue
		}
		gone := pl.p.down.observe(d.ID, pl.now)
		if gone >= pl.p.limits.RebuildAfter && (d.State == state.DeviceDown || pl.p.InMaintenance == nil || !pl.p.InMaintenance(pl.view, server.ID)) {
			pl.add(GiveUp{Device: d.ID, Registered: server.Registered, Gone: gone})
		}
	}
	pl.p.down.endPass()
}

// Gone returns how long a device has been down, and how much time remains until it is declared dead.
func (p *Planner) Gone(id layout.DeviceID, now time.Duration) (gone, left time.Duration) {
	if since, ok := p.down.since[id]; ok {
		gone = now - since
	}
	return gone, max(0, p.limits.RebuildAfter-gone)
}

// rebuild continues the scan for segments with lost shards, then issues tasks.
func (pl *plan) rebuild() {
	pl.onFullScan(pl.recordUnreachable)
	pl.scanUnreachable()
	pl.scanLost()
	pl.onFullScan(pl.noteOutages)
	b := &builder{pl: pl}
	for priority := range priorityLevels {
		b.serve(priority)
	}
}

// builder creates the rebuild tasks of one plan.
type builder struct {
	pl      *plan
	anyRack bool // a rebuilt shard may go to a zone or rack that already has m shards of the segment
}

// placerNow returns a placer that is no older than the last full scan.
func (b *builder) placerNow() *placement.Placer {
	p := b.pl.p
	if p.stale {
		up := func(id layout.ServerID) bool { return !b.pl.unresponsive(id) }
		cluster := placement.Of(b.pl.view, up, p.figuresOf)
		for i, d := range cluster.Devices {
			if d.State == state.DeviceUp && b.pl.faultyLink(d.Server) {
				cluster.Devices[i].State = state.DeviceLimping // placement uses such a device only as a last resort
			}
		}
		p.placer, p.stale = p.placer.Renew(cluster), false
	}
	return p.placer
}

// serve issues tasks for one priority level until a limit is reached.
func (b *builder) serve(priority int) {
	skipped, waiting := 0, &b.pl.p.rebuilds.waiting
	waiting.each(priority, func(id layout.SegmentID) bool {
		if !b.pl.takesRebuild(true) || skipped == maxSkipped {
			return false
		}
		if s, j, ok := b.eligible(id); !ok {
			waiting.drop(id)
		} else if now := j.priority(); now > priority {
			waiting.put(id, now) // a server came back: others go first
		} else if b.task(&s, &j) {
			waiting.drop(id)
		} else {
			skipped++
		}
		return true
	})
}

// eligible returns a segment and its health, and whether it still belongs in the queue.
func (b *builder) eligible(id layout.SegmentID) (s state.Segment, j segmentHealth, ok bool) {
	s, ok = b.pl.view.Segment(id)
	if !ok || b.pl.waits(key{kindRebuild, uint64(id)}) {
		return s, j, false
	}
	j, ok = b.pl.healthOf(&s)
	return s, j, ok && j.recoverable(&s)
}

// task issues the task for a segment. It returns false if the segment must wait for a free slot.
func (b *builder) task(s *state.Segment, j *segmentHealth) bool {
	t := Rebuild{Segment: s.ID, Spare: j.spare, Urgent: j.urgent(s)}
	if !b.pl.takesRebuild(t.Urgent) {
		return false
	}
	if !b.choose(&t, s, j) {
		v, _ := b.pl.view.Volume(s.Volume)
		if j.lost != 0 || !v.HasFormerGeometry(s) { // Otherwise the rewrite to the new geometry empties the draining device.
			b.pl.p.rebuilds.pass.Homeless++
		}
		return true
	}
	t.Move, t.Bytes = !j.lost.Has(t.Shard), int64(s.Seal.Shards[t.Shard].Length)
	t.Sources = b.pl.sources(s, j, &t)
	return b.pl.startRebuild(t) || !t.Move && !b.anyRack && b.taskInAnyRack(s, j)
}

// taskInAnyRack rebuilds a shard in any rack, because the servers of the preferred rack are busy. Restoring
// redundancy comes first, and the shard is moved to the preferred rack later.
func (b *builder) taskInAnyRack(s *state.Segment, j *segmentHealth) bool {
	v, _ := b.pl.view.Volume(s.Volume)
	if goal := b.pl.p.domains.goalOf(v.Tier, s.Geometry); !goal.Caps(topology.Rack) || goal.Apart == goal.Capped { // No cap has narrowed the choice.
		return false
	}
	return (&builder{pl: b.pl, anyRack: true}).task(s, j)
}

// choose decides which shard to rebuild and where. It takes the first shard that can be placed. After two failures it
// starts with the next shard, whose repair may be what this one needs. Shards that cannot be completed delay neither
// the other lost ones nor a drain.
func (b *builder) choose(t *Rebuild, s *state.Segment, j *segmentHealth) bool {
	was := b.pl.p.tries[t.key()]
	all := cmp.Or(j.lost&^was.incomplete, j.moving) | j.lost
	var preferred layout.Mask
	if was.failures == 0 {
		preferred = all &^ was.incomplete
	}
	for _, shards := range []layout.Mask{preferred, all &^ preferred} {
		for i := range shards.Count() {
			t.Shard, _ = shards.Nth((was.failures/2 + i) % shards.Count())
			t.Old = s.Placements[t.Shard]
			if b.place(t, s, j) {
				return true
			}
		}
	}
	return false
}

// place decides where a shard is rebuilt. A shard that is marked lost on a working device is repaired in place. If
// that fails, it is rebuilt on another device. If there is none, it stays on its device under a new generation,
// because the device may have lost all trace of the old one.
func (b *builder) place(t *Rebuild, s *state.Segment, j *segmentHealth) bool {
	failures := b.pl.failures(*t)
	canStayOnDevice := j.lostButReachable.Has(t.Shard)
	device, other := layout.DeviceID(0), false
	old, _ := b.pl.view.Device(t.Old.Device)
	incomplete := b.pl.p.tries[t.key()].incomplete.Has(t.Shard)
	if !canStayOnDevice || !incomplete && failures%2 != 0 || incomplete && old.State == state.DeviceDraining {
		device, other = b.elsewhere(t, s, failures)
	}
	switch {
	case other:
		t.Device = device
	case canStayOnDevice:
		t.InPlace, t.Device = incomplete || failures%2 == 0, t.Old.Device
	default:
		return false
	}
	d, _ := b.pl.view.Device(t.Device)
	t.Server = d.Server
	if v, _ := b.pl.view.Volume(s.Volume); v.Tier != d.Tier || b.pl.p.domains.crowding(s, v.Tier, t.Shard)(t.Device) != 0 {
		b.pl.p.search.revisit(s)
	}
	return true
}

// elsewhere chooses another device. The random seed derives from the segment, the shard and the failure count, so
// equal histories produce equal plans and a retry makes a new choice. Redundancy matters more than the tier: if the
// volume's tier has no suitable device, the shard goes to the other tier until such a device is available.
func (b *builder) elsewhere(t *Rebuild, s *state.Segment, failures int) (layout.DeviceID, bool) {
	req := b.substitution(s, t)
	if b.anyRack {
		req.Geometry = layout.Geometry{}
	}
	if old, _ := b.pl.view.Device(t.Old.Device); placement.Away(b.pl.view, &old) {
		o := b.pl.p.outages[old.Tier]
		if o.keepPermille > 0 && uint64(req.Length) > o.longestShard {
			return 0, false
		}
		req.KeepPermille = o.keepPermille
	}
	if suspects := b.pl.p.tries[t.key()].suspects; len(suspects) > 0 {
		safer := req
		safer.AvoidDevices = slices.Concat(req.AvoidDevices, suspects)
		if device, ok := b.substitute(safer, t, failures); ok {
			return device, true
		}
	}
	return b.substitute(req, t, failures)
}

func (b *builder) substitute(req placement.Substitution, t *Rebuild, failures int) (layout.DeviceID, bool) {
	for range layout.Tiers {
		if device, err := b.placerNow().Substitute(req, rand.NewPCG(uint64(t.Segment), uint64(t.Shard)<<32+uint64(failures))); err == nil {
			return device, true
		}
		req.Tier = (req.Tier + 1) % layout.Tier(len(layout.Tiers))
	}
	return 0, false
}

// substitution asks for another device for the task's shard.
func (b *builder) substitution(s *state.Segment, t *Rebuild) placement.Substitution {
	volume, _ := b.pl.view.Volume(s.Volume)
	req := placement.Substitution{Tier: volume.Tier, Geometry: s.Geometry, Length: s.Seal.Shards[s.Geometry.K].Length, AvoidDevices: []layout.DeviceID{t.Old.Device},
		Load: b.pl.rebuildLoad}
	servers, _ := b.pl.view.FleetSize()
	single := servers == 1
	for i, p := range s.Placements {
		if layout.ShardIndex(i) == t.Shard {
			continue
		}
		d, _ := b.pl.view.Device(p.Device)
		// Moving a drive can put two shards on one server. Only one of them is listed, or placement would find no device.
		if single || !slices.ContainsFunc(req.Others, b.livesOn(d.Server)) {
			req.Others = append(req.Others, p.Device)
		}
		if !single {
			req.AvoidServers = append(req.AvoidServers, d.Server)
		}
	}
	return req
}

// livesOn matches the devices of a server that are not dead.
func (b *builder) livesOn(server layout.ServerID) func(layout.DeviceID) bool {
	return func(id layout.DeviceID) bool {
		d, _ := b.pl.view.Device(id)
		return d.Server == server && d.State != state.DeviceDead
	}
}

// sources returns the shards that can be read, intact ones first.
func (pl *plan) sources(s *state.Segment, j *segmentHealth, t *Rebuild) (list []Source) {
	for _, from := range []layout.Mask{j.readable, j.lostButReachable} {
		for m := from; m != 0; m &= m - 1 {
			i, _ := m.Nth(0)
			if t.Device == t.Old.Device && i == t.Shard {
				continue // this shard is being repaired, or replaced by one rebuilt from the others
			}
			d, _ := pl.view.Device(s.Placements[i].Device)
			list = append(list, Source{Doubtful: j.lostButReachable.Has(i), Shard: Shard{Index: i, Server: d.Server, Placement: s.Placements[i]}})
		}
	}
	return list
}
