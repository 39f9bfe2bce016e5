package placement

import (
	"slices"

	"strake/internal/layout"
	"strake/meta/placement/topology"
)

// level is a depth of failure domains, the widest first.
type level = topology.Level

const (
	levelHost   = topology.Host
	levelServer = topology.Server
	levelDevice = topology.Server + 1 // only in a cell of one server
)

// counted formats a number of domains of a level.
func counted(l level, n int) string {
	if l == levelDevice {
		return layout.CountText(n, "device", "devices")
	}
	return l.Counted(n)
}

// levels are those that the cluster may use, the widest first.
func (c *Cluster) levels() []level {
	if c.Single {
		return []level{levelServer, levelDevice}
	}
	return []level{topology.Zone, topology.Rack, levelHost, levelServer}
}

// tree numbers the failure domains of the devices.
func (c *Cluster) tree() *topology.Tree {
	places := make([]topology.Place, len(c.Devices))
	for i := range c.Devices {
		places[i] = topology.Place{Server: c.Devices[i].Server, Path: c.Devices[i].Domain}
	}
	return topology.New(places)
}

// domains are the failure domains of all devices at one level, numbered.
type domains struct {
	of    []int // by device position
	count int
}

func domainsAt(t *topology.Tree, l level) domains {
	if l != levelDevice {
		return domains{t.Of[l], len(t.Domains[l])}
	}
	of := make([]int, len(t.Of[levelServer]))
	for i := range of {
		of[i] = i
	}
	return domains{of, len(of)}
}

// separation applies a spacing to the devices of a cluster. A spacing is the failure-domain constraint on a
// segment: no two shards share a domain of the level Apart, and at most Most shards share a zone or rack of
// the level Capped. That second limit is called the cap.
type separation struct {
	topology.Spacing
	apart domains
	tree  *topology.Tree
}

// separation returns the separation for a spacing. It drops the cap if distinct domains already imply it,
// so that equivalent spacings share their copysets.
func (p *Placer) separation(s topology.Spacing) separation {
	if s.Apart == s.Capped {
		s = topology.Spacing{Apart: s.Apart}
	}
	return separation{s, p.domains[s.Apart], p.tree}
}

// admits reports whether a device may join the members of a segment.
func (s *separation) admits(members []int, device int) bool {
	return !sharesDomain(members, device, s.apart.of) && !s.atCap(members, device)
}

// atCap reports whether the members already include the maximum number of shards allowed in a device's zone
// or rack.
func (s *separation) atCap(members []int, device int) bool {
	return s.Most > 0 && s.tree.Sharing(s.Capped, members, device) >= s.Most
}

// take adds devices from the list to members until there are n, and skips those that would violate the spacing. read
// is the number of list entries that it consumed.
func (s *separation) take(members, list []int, n int) (taken []int, read int) {
	members = slices.Grow(members, n-len(members))
	for i, d := range list {
		if len(members) == n {
			return members, i
		}
		if s.admits(members, d) {
			members = append(members, d)
		}
	}
	return members, len(list)
}

// sharesDomain reports whether a device is in the domain of one of the members.
func sharesDomain(members []int, device int, of []int) bool {
	return slices.ContainsFunc(members, func(m int) bool { return of[m] == of[device] })
}

// spacingFor returns the widest spacing that the usable devices allow for a geometry.
func (p *Placer) spacingFor(g layout.Geometry, usable []bool) (topology.Spacing, bool) {
	if s, ok := p.tree.Widest(g, usable); ok {
		return s, true
	}
	for _, l := range p.c.levels() {
		if p.count(l, usable) >= g.Shards() {
			return topology.Spacing{Apart: l}, true
		}
	}
	return topology.Spacing{}, false
}

// overfull marks the devices that are too full to get a shard just to satisfy a cap. It considers only the
// devices that counts selects.
func (p *Placer) overfull(shard layout.ShardOffset, counts func(*Device) bool) []bool {
	spaces := make([]topology.Space, len(p.c.Devices))
	for i := range spaces {
		if d := &p.c.Devices[i]; counts(d) {
			spaces[i] = d.Space()
		}
	}
	marks, meanFill := make([]bool, len(spaces)), topology.MeanFill(spaces)
	for i, s := range spaces {
		marks[i] = s.Overfull(meanFill, shard)
	}
	return marks
}

// withoutOverfull removes the overfull devices from the usable ones, if the cap per zone or rack would force
// more shards onto them and enough other devices remain.
func (p *Placer) withoutOverfull(req *Request, usable []bool) []bool {
	if s, ok := p.tree.Widest(req.Geometry, usable); !ok || s.Apart == s.Capped {
		return usable
	}
	overfull := p.overfull(req.ShardLength, (*Device).takes)
	return p.without(req, usable, func(i int) bool { return overfull[i] })
}

// nearlyFull reports whether a device may be overfull, without comparing it with the others.
func (p *Placer) nearlyFull(i int, shard layout.ShardOffset) bool {
	d := &p.c.Devices[i]
	return layout.Warn(d.Total-min(d.Total, d.Other), d.Used+d.Reserved+uint64(shard))
}

// spacingKey names a geometry, in one tier or in all.
type spacingKey struct {
	geometry layout.Geometry
	tier     layout.Tier
	allTiers bool
}

// liveSpacing returns the result of spacingFor for the devices that take shards, however full they are. If they are
// too few, its level is levelDevice. It does not change as shards are placed.
func (p *Placer) liveSpacing(key spacingKey) topology.Spacing {
	s, known := p.spacings[key]
	if known {
		return s
	}
	live := make([]bool, len(p.c.Devices))
	for i := range live {
		d := &p.c.Devices[i]
		live[i] = d.takes() && (key.allTiers || d.Tier == key.tier)
	}
	s, ok := p.spacingFor(key.geometry, live)
	if !ok {
		s.Apart = levelDevice
	}
	p.spacings[key] = s
	return s
}
