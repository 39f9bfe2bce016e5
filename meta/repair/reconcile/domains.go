package reconcile

import (
	"slices"

	"strake/internal/layout"
	"strake/meta/placement"
	"strake/meta/placement/topology"
	"strake/meta/state"
)

// domains describes a cell's failure domains as of the last full scan. Its methods say which shards are closer
// together than they need to be; see package topology.
//
// That depends only on which devices are in service. Whether they are up or have room decides when a shard can move,
// but never whether it should, so the planner cannot lose sight of a segment during an outage.
type domains struct {
	devices   []placement.Device      // the devices that are not dead
	inService []bool                  // for each of them, whether it is not being drained
	index     map[layout.DeviceID]int // each device's position in devices and in tree
	tree      *topology.Tree
	single    bool // the cell has one server, whose devices are its failure domains
	tiered    bool // some device is not hot

	goals map[goalKey]topology.Spacing // see goalOf
	rooms map[goalKey]*room            // see roomFor; cleared at each full scan
}

type goalKey struct {
	tier     layout.Tier
	geometry layout.Geometry
}

// room describes the free space of a tier's healthy devices, for segments of one geometry.
type room struct {
	meanFill  float64
	unmatched []int // the numbers of the servers that topology.Unmatched returns
}

// noteDomains refreshes the planner's view of the devices. If the goals may have changed, all volumes are scanned.
func (pl *plan) noteDomains() {
	d := &pl.p.domains
	cluster := placement.Of(pl.view, func(id layout.ServerID) bool { return !pl.unresponsive(id) && !pl.faultyLink(id) }, pl.p.figuresOf)
	inService := make([]bool, 0, len(cluster.Devices))
	for device := range pl.view.AllDevices() {
		if device.State != state.DeviceDead {
			inService = append(inService, !isEmptying(&device))
		}
	}
	samePlace := func(a, b placement.Device) bool {
		return a.ID == b.ID && a.Server == b.Server && a.Domain == b.Domain && a.Tier == b.Tier
	}
	if d.tree == nil || !slices.EqualFunc(d.devices, cluster.Devices, samePlace) || !slices.Equal(d.inService, inService) {
		*d = newDomains(cluster.Devices, inService)
		pl.p.search.scanAt = 0
		pl.p.balance.checkAt = min(pl.p.balance.checkAt, pl.now+balanceCheck)
	}
	d.devices, d.single = cluster.Devices, cluster.Single
	clear(d.rooms)
}

func newDomains(devices []placement.Device, inService []bool) domains {
	d := domains{inService: inService, index: make(map[layout.DeviceID]int, len(devices)), goals: map[goalKey]topology.Spacing{}, rooms: map[goalKey]*room{}}
	places := make([]topology.Place, len(devices))
	for i, device := range devices {
		d.index[device.ID], places[i] = i, topology.Place{Server: device.Server, Path: device.Domain}
		d.tiered = d.tiered || device.Tier != layout.Hot
	}
	d.tree = topology.New(places)
	return d
}

// canCrowd reports whether any two devices share a failure domain.
func (d *domains) canCrowd() bool {
	return !d.single && len(d.tree.Domains[topology.Zone]) < len(d.devices)
}

// serves reports whether a device belongs to a tier and is in service.
func (d *domains) serves(i int, tier layout.Tier) bool {
	return d.inService[i] && d.devices[i].Tier == tier
}

// healthy reports whether a device may get a shard that is not lost.
func (d *domains) healthy(i int) bool { return d.devices[i].Up && d.devices[i].State == state.DeviceUp }

// goalOf returns the best spacing that a tier allows for segments of a geometry.
func (d *domains) goalOf(tier layout.Tier, g layout.Geometry) topology.Spacing {
	if d.single {
		return topology.Spacing{Apart: topology.Levels}
	}
	goal, known := d.goals[goalKey{tier, g}]
	if !known {
		usable := make([]bool, len(d.devices))
		for i := range usable {
			usable[i] = d.serves(i, tier)
		}
		goal = d.tree.Best(g, usable)
		d.goals[goalKey{tier, g}] = goal
	}
	return goal
}

func (d *domains) roomFor(tier layout.Tier, g layout.Geometry) *room {
	r := d.rooms[goalKey{tier, g}]
	if r != nil {
		return r
	}
	spaces := make([]topology.Space, len(d.devices))
	for i := range spaces {
		if d.serves(i, tier) && d.healthy(i) {
			spaces[i] = d.devices[i].Space()
		}
	}
	meanFill, ofServer := topology.MeanFill(spaces), make([]uint64, len(d.tree.Domains[topology.Server]))
	for i, space := range spaces {
		if !space.Overfull(meanFill, 0) { // Placement does not count on their space either.
			ofServer[d.tree.Of[topology.Server][i]] += space.Room()
		}
	}
	r = &room{meanFill: meanFill, unmatched: topology.Unmatched(ofServer, g.Shards())}
	d.rooms[goalKey{tier, g}] = r
	return r
}

// others returns the positions of a segment's devices that are not dead, without that of one shard.
func (d *domains) others(s *state.Segment, shard layout.ShardIndex) []int {
	list := make([]int, 0, len(s.Placements))
	for at, p := range s.Placements {
		if i, ok := d.index[p.Device]; ok && at != int(shard) {
			list = append(list, i)
		}
	}
	return list
}

// crowding returns a function that says how crowded one shard of a segment would be on a device.
func (d *domains) crowding(s *state.Segment, tier layout.Tier, shard layout.ShardIndex) func(layout.DeviceID) topology.Crowding {
	goal, others := d.goalOf(tier, s.Geometry), d.others(s, shard)
	return func(id layout.DeviceID) topology.Crowding { return d.tree.Crowding(goal, others, d.index[id]) }
}

// broken returns the limits of its goal that a segment breaks, and how many of its shards needlessly share a host.
func (d *domains) broken(s *state.Segment, tier layout.Tier) (limits topology.Crowding, sharing int) {
	goal, earlier := d.goalOf(tier, s.Geometry), make([]int, 0, layout.MaxShards)
	for _, p := range s.Placements {
		i, ok := d.index[p.Device]
		if !ok {
			continue
		}
		c := d.tree.Crowding(goal, earlier, i)
		if c&(topology.Shares(topology.Host)|topology.Shares(topology.Server)) != 0 {
			sharing++
		}
		limits, earlier = limits|c, append(earlier, i)
	}
	return limits, sharing
}
