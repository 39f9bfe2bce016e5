package placement

import (
	"cmp"
	"slices"

	"strake/meta/placement/topology"
)

// withLargest returns a copy of a group of devices, changed to include each server that has so much free
// space that the others would fill up first, even if it got a shard of every segment. Such a server should
// be in every group, because any space that it has left is unusable once the others are full. Cells of
// equal servers have no such server, and keep their copysets.
func (p *Placer) withLargest(sep separation, req *Request, usable []bool, group []int) []int {
	servers, domainOf := p.domains[levelServer], sep.apart.of
	if sep.Apart == levelDevice {
		servers = p.domains[levelDevice]
	}
	free := make([]uint64, servers.count)
	emptiest := slices.Repeat([]int{-1}, servers.count) // each server's device with the most room
	for i, ok := range usable {
		if !ok {
			continue
		}
		d, server := &p.c.Devices[i], servers.of[i]
		free[server] += d.free(req.Purpose)
		if emptiest[server] < 0 || d.room(req.Purpose) > p.c.Devices[emptiest[server]].room(req.Purpose) {
			emptiest[server] = i
		}
	}
	freeOf := func(device int) uint64 { return free[servers.of[device]] }
	group = slices.Clone(group) // it belongs to the copysets
	smallest := func(members []int) int {
		return slices.Index(group, slices.MinFunc(members, func(a, b int) int { return cmp.Compare(freeOf(a), freeOf(b)) }))
	}
	unmatched := topology.Unmatched(free, len(group))
	for _, server := range unmatched {
		// The server's emptiest device replaces the member in its own domain, or else a member whose
		// removal keeps the limit of shards per zone or rack, or else the member whose server has the least
		// free space.
		device := emptiest[server]
		n := slices.IndexFunc(group, func(member int) bool { return domainOf[member] == domainOf[device] })
		if n < 0 && sep.atCap(group, device) {
			neighbors := slices.DeleteFunc(slices.Clone(group), func(member int) bool {
				return p.tree.Of[sep.Capped][member] != p.tree.Of[sep.Capped][device] || slices.Contains(unmatched, servers.of[member])
			})
			if len(neighbors) > 0 {
				n = smallest(neighbors)
			}
		}
		if n < 0 {
			n = smallest(group)
		}
		if freeOf(group[n]) < free[server] {
			group[n] = device
		}
	}
	return group
}
