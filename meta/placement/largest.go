package placement

import (
	"cmp"
	"slices"
)

// withLargest returns a group that includes each server which has more free space than the others
// can match. Such a server needs a shard of every segment: what it misses is of no use once the
// others are full. Cells of equal servers have none, and keep their copysets.
func (p *Placer) withLargest(l level, req *Request, usable []bool, group []int) []int {
	servers, domainOf := p.domains[levelServer], p.domains[l].of
	if l == levelDevice {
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
	for _, server := range unmatched(free, len(group)) {
		// It replaces the member in its own domain, or else the one whose server has the least free.
		device := emptiest[server]
		n := slices.IndexFunc(group, func(member int) bool { return domainOf[member] == domainOf[device] })
		if n < 0 {
			n = slices.Index(group, slices.MinFunc(group, func(a, b int) int { return cmp.Compare(freeOf(a), freeOf(b)) }))
		}
		if freeOf(group[n]) < free[server] {
			group[n] = device
		}
	}
	return group
}

// unmatched returns the servers, the largest first, that would still have free space when the
// others are full, even with a shard of every segment of a width.
func unmatched(free []uint64, width int) (servers []int) {
	var rest uint64
	for _, bytes := range free {
		rest += bytes
	}
	free = slices.Clone(free)
	for ; width > 1; width-- {
		largest := slices.Max(free)
		if largest <= rest/uint64(width) {
			break
		}
		server := slices.Index(free, largest)
		servers = append(servers, server)
		rest -= largest
		free[server] = 0
	}
	return servers
}
