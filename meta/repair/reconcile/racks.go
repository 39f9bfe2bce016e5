package reconcile

import (
	"slices"

	"strake/internal/layout"
	"strake/meta/placement"
	"strake/meta/placement/topology"
	"strake/meta/state"
)

// racks describes a cell's zones and racks as of the last full scan. Its methods say which shards
// should move so that their segments survive the loss of one; see package topology.
type racks struct {
	devices []placement.Device      // the devices that are not dead
	index   map[layout.DeviceID]int // each device's position in devices and in tree
	tree    *topology.Tree
	room    [len(layout.Tiers)][]uint64 // room for moved shards, by tier and device; 0 if the device may get none now
	goals   map[goalKey]goal
}

type goalKey struct {
	tier     layout.Tier
	geometry layout.Geometry
}

type goal struct {
	topology.Goal
	exists bool
}

// noteRacks refreshes the planner's view of the zones and racks. It triggers a scan of all volumes if
// misplaced shards may now have somewhere to move.
func (pl *plan) noteRacks() {
	r := &pl.p.racks
	devices := placement.Of(pl.view, func(id layout.ServerID) bool { return !pl.unresponsive(id) && !pl.faultyLink(id) }, pl.p.figuresOf).Devices
	samePlace := func(a, b placement.Device) bool { return a.ID == b.ID && a.Server == b.Server && a.Domain == b.Domain }
	if r.tree == nil || !slices.EqualFunc(r.devices, devices, samePlace) {
		*r = newRacks(devices)
	}
	r.devices = devices
	clear(r.goals)
	if !r.grouped() {
		return
	}
	for _, tier := range layout.Tiers {
		spaces := make([]topology.Space, len(devices))
		for i, d := range devices {
			if d.Tier == tier && d.Up && d.State == state.DeviceUp {
				spaces[i] = topology.Space{Total: d.Total, Taken: d.Used + d.Reserved, Other: d.Other}
			}
		}
		for i, room := range topology.RoomForMoves(spaces, pl.view.Cell().ShardLength) {
			if room > 0 && r.room[tier][i] == 0 {
				pl.p.tiering.scanAt = 0
			}
			r.room[tier][i] = room
		}
	}
}

func newRacks(devices []placement.Device) racks {
	r := racks{index: make(map[layout.DeviceID]int, len(devices)), goals: map[goalKey]goal{}}
	for tier := range r.room {
		r.room[tier] = make([]uint64, len(devices))
	}
	places := make([]topology.Place, len(devices))
	for i, d := range devices {
		r.index[d.ID], places[i] = i, topology.Place{Server: d.Server, Path: d.Domain}
	}
	r.tree = topology.New(places)
	return r
}

// grouped reports whether the cell has zones or racks to spread shards over.
func (r *racks) grouped() bool {
	return r.tree != nil && (r.tree.Groups(topology.Zone) || r.tree.Groups(topology.Rack))
}

// goalOf returns the spacing that segments of a geometry can have in a tier now.
func (r *racks) goalOf(tier layout.Tier, g layout.Geometry) goal {
	found, known := r.goals[goalKey{tier, g}]
	if known || !r.grouped() {
		return found
	}
	found.Goal, found.exists = r.tree.Goal(g, r.room[tier])
	r.goals[goalKey{tier, g}] = found
	return found
}

// members appends the positions of a segment's devices that are not dead.
func (r *racks) members(list []int, s *state.Segment) []int {
	for _, p := range s.Placements {
		if i, ok := r.index[p.Device]; ok {
			list = append(list, i)
		}
	}
	return list
}

// excess returns the shards of a segment that are in a zone or rack with too many of them. One of these
// shards should move.
func (r *racks) excess(s *state.Segment, tier layout.Tier) (shards layout.Mask) {
	goal := r.goalOf(tier, s.Geometry)
	if !goal.exists {
		return 0
	}
	members := r.members(make([]int, 0, layout.MaxData+layout.MaxParity), s)
	for shard, p := range s.Placements {
		i, ok := r.index[p.Device]
		if ok && r.tree.Sharing(goal.Capped, members, i) > goal.Most && !slices.Contains(goal.Needed, r.tree.Of[topology.Server][i]) {
			shards = shards.With(layout.ShardIndex(shard))
		}
	}
	return shards
}

// relieves reports whether a device is in a zone or rack that has room for another shard of a segment.
func (r *racks) relieves(s *state.Segment, tier layout.Tier, to layout.DeviceID) bool {
	goal := r.goalOf(tier, s.Geometry)
	i, ok := r.index[to]
	return ok && r.room[tier][i] > 0 && r.tree.Sharing(goal.Capped, r.members(nil, s), i) < goal.Most
}

// exposing returns a function that reports whether the move of a shard to a device would leave its segment
// unable to survive the loss of a zone or a rack.
func (r *racks) exposing(s *state.Segment, from layout.DeviceID) func(to layout.DeviceID) bool {
	members, m := r.members(nil, s), int(s.Geometry.M)
	var survived []topology.Level
	for l := range topology.Host {
		if r.grouped() && r.tree.Groups(l) && r.tree.Most(l, members) <= m {
			survived = append(survived, l)
		}
	}
	others := slices.DeleteFunc(members, func(i int) bool { return r.devices[i].ID == from })
	return func(to layout.DeviceID) bool {
		return slices.ContainsFunc(survived, func(l topology.Level) bool { return r.tree.Sharing(l, others, r.index[to]) >= m })
	}
}
