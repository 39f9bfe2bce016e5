package placement

import (
	"slices"

	"strake/internal/layout"
	"strake/meta/state"
)

// Hosts describes how the devices of a cluster are divided among hosts.
type Hosts struct {
	// Of numbers each device's host, from 0.
	Of map[layout.DeviceID]int
	// Names are the hosts' failure domains by number; the name is empty for a server without a domain.
	Names []string
	// servers counts, by host, the servers that have a device which is not draining.
	servers []int
}

// Hosts groups the cluster's devices by host, whether or not they are up.
func (c *Cluster) Hosts() Hosts {
	at := domainsAt(c.tree(), levelHost)
	h := Hosts{Of: make(map[layout.DeviceID]int, len(c.Devices)), Names: make([]string, at.count), servers: make([]int, at.count)}
	counted := map[layout.ServerID]bool{}
	for i := range c.Devices {
		d, host := &c.Devices[i], at.of[i]
		h.Of[d.ID], h.Names[host] = host, d.Domain
		if d.State != state.DeviceDraining && !counted[d.Server] {
			counted[d.Server] = true
			h.servers[host]++
		}
	}
	return h
}

// Protect reports whether segments of a geometry can be placed so that no host has
// more than m of their shards. If not, it returns the widest geometry with the same m
// that can; its K is 0 if there is none.
func (h Hosts) Protect(g layout.Geometry) (widest layout.Geometry, ok bool) {
	servers, slots := 0, 0
	for _, n := range h.servers {
		servers, slots = servers+n, slots+min(n, int(g.M))
	}
	if slots >= min(g.Shards(), servers) { // with too few servers, segments are narrower
		return g, true
	}
	return layout.Geometry{K: uint8(max(0, slots-int(g.M))), M: g.M}, false
}

// spread replaces members of a group that put more than m shards on one host by usable
// devices of hosts that have fewer, as far as there are any. The replacement depends on
// device ids alone, so that the number of copysets stays small.
func (p *Placer) spread(members []int, m int, usable []bool) []int {
	if p.c.Single {
		return members
	}
	hosts := p.domains[levelHost]
	shards := make([]int, hosts.count)
	for _, i := range members {
		shards[hosts.of[i]]++
	}
	members = slices.Clone(members) // the group belongs to the copysets
	for n, old := range members {
		if shards[hosts.of[old]] <= m {
			continue
		}
		best, least := -1, ^uint64(0)
		for i := range p.c.Devices {
			d := &p.c.Devices[i]
			sameServer := func(j int) bool { return p.c.Devices[j].Server == d.Server }
			if !usable[i] || shards[hosts.of[i]] >= m || slices.ContainsFunc(members, sameServer) {
				continue
			}
			if key := mix(uint64(d.ID) ^ mix(uint64(p.c.Devices[old].ID))); key <= least {
				best, least = i, key
			}
		}
		if best >= 0 {
			shards[hosts.of[old]]--
			shards[hosts.of[best]]++
			members[n] = best
		}
	}
	return members
}

// leastCrowded keeps the candidates whose hosts hold the fewest of a segment's other shards.
func (p *Placer) leastCrowded(fit []int, others []layout.DeviceID) []int {
	if p.c.Single || len(fit) == 0 {
		return fit
	}
	hosts := p.domains[levelHost]
	shards := make([]int, hosts.count)
	for _, i := range p.positions(others) {
		shards[hosts.of[i]]++
	}
	fewest := len(others)
	for _, i := range fit {
		fewest = min(fewest, shards[hosts.of[i]])
	}
	return slices.DeleteFunc(fit, func(i int) bool { return shards[hosts.of[i]] > fewest })
}

// Accepting counts the servers that can take shards on a device other than the given
// ones, whatever their free space. In a cell of one server it counts devices.
func (p *Placer) Accepting(except []layout.DeviceID) int {
	levels := p.c.levels()
	return p.count(levels[len(levels)-1], p.usable(&Request{AvoidDevices: except}, nil, false))
}
