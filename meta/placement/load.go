package placement

import (
	"cmp"
	"slices"
)

// drawsApart is how many groups are drawn for a segment that should share few devices with others.
const drawsApart = 32

func (req *Request) draws() int {
	if len(req.Load) > 0 {
		return drawsApart
	}
	return draws
}

// prefers reports whether a group is better than the best so far, which may be nil.
func (p *Placer) prefers(req *Request, group, best []int, emptier bool) bool {
	load, least := p.load(req, group), p.load(req, best)
	return best == nil || load < least || load == least && emptier
}

// load adds up the squares of the members' loads, because the busiest device is the bottleneck.
func (p *Placer) load(req *Request, members []int) (sum int) {
	for _, i := range members {
		shards := req.Load[p.c.Devices[i].ID]
		sum += shards * shards
	}
	return sum
}

// repairByLoad replaces a group's unusable members with the least loaded devices. It returns nil if the request has
// no load, or the group needs no repair. The usual replacement, the next device of the permutation, may be
// among the busiest. The group would then never be chosen, and its other members would not get their share
// of the load.
func (p *Placer) repairByLoad(group []int, sep separation, req *Request, usable []bool) []int {
	unusable := func(i int) bool { return !usable[i] }
	if len(req.Load) == 0 || !slices.ContainsFunc(group, unusable) {
		return nil
	}
	var candidates []int
	for i := range usable {
		if usable[i] {
			candidates = append(candidates, i)
		}
	}
	slices.SortStableFunc(candidates, func(a, b int) int { return cmp.Compare(req.Load[p.c.Devices[a].ID], req.Load[p.c.Devices[b].ID]) })
	members, _ := sep.take(slices.DeleteFunc(slices.Clone(group), unusable), candidates, len(group))
	if len(members) < len(group) {
		return nil
	}
	return members
}
