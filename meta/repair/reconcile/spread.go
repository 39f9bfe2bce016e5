package reconcile

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"strake/internal/layout"
	"strake/meta/placement/topology"
	"strake/meta/state"
)

// spreadPause is the wait between two passes while shards still share a host.
const spreadPause = 2 * time.Second

// spreading is the search for shards that share a host with another shard of their
// segment, as happens when a drive is moved. A pass over the devices runs when their
// arrangement changes, and again for as long as it finds any.
type spreading struct {
	seen   []location    // the arrangement at the last plan
	due    bool          // another pass is needed
	notYet time.Duration // the earliest time for the next pass

	device      layout.DeviceID // where the current pass continues; 0 means that none is running
	after       layout.SegmentID
	found, last int // crowded shards found in the current and in the last complete pass
}

// location is where a device is.
type location struct {
	device    layout.DeviceID
	server    layout.ServerID
	host      string
	reachable bool
}

// Crowded counts the shards that share a host with another shard of their segment although
// the cell has enough hosts, or that share a server although the cell has more than one server.
func (p *Planner) Crowded() int { return max(p.spreading.last, p.spreading.found) }

// spreader is the part of a plan that separates such shards.
type spreader struct {
	builder
	locations      []location // the locations of the devices that are not dead, by id
	hosts, servers int        // how many hosts and servers have such a device
}

// spread continues the pass by at most Scan records.
func (pl *plan) spread() {
	s, sp := &pl.p.spreading, pl.newSpreader()
	if !slices.Equal(s.seen, sp.locations) {
		s.seen, s.due, s.notYet = sp.locations, true, 0
	}
	if s.device == 0 {
		if !s.due || pl.now < s.notYet {
			return
		}
		s.due, s.device = false, sp.nextShared(0)
	}
	for left := pl.p.limits.Scan; s.device != 0; {
		if left <= 0 {
			return
		}
		page, more := pl.view.SegmentsOnDevice(s.device, s.after, left)
		left -= len(page) + 1
		for i := range page {
			s.after = page[i].ID
			if sp.crowds(&page[i], s.device) {
				s.found++
				sp.move(&page[i], s.device)
			}
		}
		if !more {
			s.device, s.after = sp.nextShared(s.device), 0
		}
	}
	s.last, s.found = s.found, 0
	if s.last > 0 {
		s.due, s.notYet = true, pl.now+spreadPause
	}
}

func (pl *plan) newSpreader() *spreader {
	_, devices := pl.view.FleetSize()
	sp := &spreader{builder: builder{pl: pl}, locations: make([]location, 0, devices)}
	hosts, servers := map[string]bool{}, map[layout.ServerID]bool{}
	for d := range pl.view.AllDevices() {
		if d.State == state.DeviceDead {
			continue
		}
		srv, _ := pl.view.Server(d.Server)
		at := location{device: d.ID, server: srv.ID, host: layout.CleanDomain(srv.Domain), reachable: pl.reachable(&d)}
		if at.host == "" {
			at.host = fmt.Sprint("/", srv.ID)
		}
		sp.locations = append(sp.locations, at)
		hosts[at.host], servers[at.server] = true, true
	}
	sp.hosts, sp.servers = len(hosts), len(servers)
	return sp
}

func (sp *spreader) locationOf(id layout.DeviceID) (location, bool) {
	i, ok := slices.BinarySearchFunc(sp.locations, id, func(s location, id layout.DeviceID) int { return cmp.Compare(s.device, id) })
	if !ok {
		return location{}, false
	}
	return sp.locations[i], true
}

// nextShared returns the next device that shares its host with a device of a lower id, or 0 if there is none.
func (sp *spreader) nextShared(after layout.DeviceID) layout.DeviceID {
	if servers, _ := sp.pl.view.FleetSize(); servers == 1 {
		return 0 // its devices are the failure domains
	}
	taken := map[string]bool{}
	for _, at := range sp.locations {
		if at.device > after && taken[at.host] {
			return at.device
		}
		taken[at.host] = true
	}
	return 0
}

// together reports whether two devices are too close for shards of one segment.
func (sp *spreader) together(s *state.Segment, a, b location) bool {
	return a.server == b.server || a.host == b.host && sp.hosts >= s.Geometry.Shards() && !sp.sharesHostsForRacks(s)
}

// sharesHostsForRacks reports whether a segment can survive the loss of a zone or a rack only with two
// shards on one host.
func (sp *spreader) sharesHostsForRacks(s *state.Segment) bool {
	v, _ := sp.pl.view.Volume(s.Volume)
	goal := sp.pl.p.racks.goalOf(v.Tier, s.Geometry)
	return goal.exists && goal.Apart == topology.Server
}

// crowds reports whether a segment's shard on a device is too close to one on a device with
// a lower id. Of each such pair only one has to move.
func (sp *spreader) crowds(s *state.Segment, id layout.DeviceID) bool {
	own, ok := sp.locationOf(id)
	return ok && slices.ContainsFunc(s.Placements, func(p state.Placement) bool {
		other, ok := sp.locationOf(p.Device)
		return ok && other.device < id && sp.together(s, own, other)
	}) && sp.pl.view.Needed(s)
}

// move issues the move of a shard, if its segment has all its shards and there is a place for it.
func (sp *spreader) move(s *state.Segment, from layout.DeviceID) {
	pl := sp.pl
	if s.State != state.Finalized || sp.servers < s.Geometry.Shards() || pl.full(kindRebuild) || pl.waits(key{kindRebuild, uint64(s.ID)}) {
		return
	}
	j, needs := pl.healthOf(s)
	if needs || j.spare < int(s.Geometry.M) {
		return
	}
	at := layout.ShardIndex(slices.IndexFunc(s.Placements, func(p state.Placement) bool { return p.Device == from }))
	t := Rebuild{Segment: s.ID, Shard: at, Old: s.Placements[at], Spare: j.spare, Move: true}
	req := sp.substitution(s, &t)
	var held []location // one for each place that has a shard
	req.Others = nil
	for _, p := range s.Placements {
		own, _ := sp.locationOf(p.Device)
		if !slices.ContainsFunc(held, func(o location) bool { return sp.together(s, own, o) }) {
			held, req.Others = append(held, own), append(req.Others, own.device)
		}
	}
	exposes := pl.p.racks.exposing(s, from)
	for _, other := range sp.locations {
		if exposes(other.device) || slices.ContainsFunc(held, func(o location) bool { return sp.together(s, other, o) }) {
			req.AvoidDevices = append(req.AvoidDevices, other.device)
		}
	}
	device, err := sp.placerNow().Substitute(req, rand.NewPCG(uint64(s.ID), uint64(at)<<32+uint64(pl.failures(t))))
	if err != nil {
		return
	}
	target, _ := sp.locationOf(device)
	t.Device, t.Server = device, target.server
	t.Sources = pl.sources(s, &j, &t)
	pl.startRebuild(t) // If no slot is free, the next pass finds the segment again.
}

// livesOn matches the devices of a server that are not dead.
func (b *builder) livesOn(server layout.ServerID) func(layout.DeviceID) bool {
	return func(id layout.DeviceID) bool {
		d, _ := b.pl.view.Device(id)
		return d.Server == server && d.State != state.DeviceDead
	}
}
