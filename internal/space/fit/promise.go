package fit

import (
	"cmp"
	"slices"

	"strake/internal/layout"
)

// A promise is space that is committed to data that is not stored yet; see Cell.Promised. This file holds
// the safety margins that a promise needs on top of the model in fill.go, because real placement is random.
// The constants come from the test that compares the model with real placement.

// worstCaseShare is the fraction of a load that is assumed to land on the servers where it most harms a later
// promise. It is also the largest fraction of its room that a volume may take in one allocation.
const worstCaseShare = 1.0 / 8

// placeAll places promised loads in order, and returns the bytes that are not guaranteed to fit.
func (f fill) placeAll(loads []Load) (lacking float64) {
	for i, l := range loads {
		g, width, bytes := l.Geometry, l.Geometry.Shards(), float64(l.Bytes)
		if bytes <= f.guaranteedFit(width)+rounding {
			f.place(g, bytes)
		} else {
			bytes *= 1 + f.margin(g)
			left := bytes - f.placeSpread(g, bytes)
			left -= f.placeCrowded(g, min(left, f.guaranteedFit(width))) // placeCrowded's model is too rough for a promise
			if left > rounding {
				lacking += left
			}
		}
		if i == len(loads)-1 || f.servers <= width {
			continue
		}
		if f.crowded(g) {
			f.placeWorstCase(width, bytes)
		} else {
			f.placeWorstCase(width, bytes*worstCaseShare)
		}
	}
	return lacking
}

// margin returns the fraction by which a promise is raised if it depends on the choices of placement.
func (f fill) margin(g layout.Geometry) float64 {
	switch hosts := f.hosts().count; {
	case f.servers <= g.Shards(): // Each server gets a shard of every segment.
		return 0
	case f.even() && !f.crowded(g):
		return 1.0 / 64
	case hosts > 1 && hosts < f.servers:
		return 1.0 / 4
	}
	return 1.0 / 8
}

// crowded reports whether the shards of a segment must share hosts. Placement then moves them from one
// host to another without regard to space.
func (f fill) crowded(g layout.Geometry) bool {
	hosts := f.hosts().count
	return hosts > 1 && hosts < f.servers && hosts < g.Shards()
}

// even reports whether all servers have about the same free space, and the domains of each level have
// equally many servers.
func (f fill) even() bool {
	for _, level := range f.levels {
		servers := make([]int, level.count)
		for _, domain := range level.of {
			servers[domain]++
		}
		if slices.Min(servers) != slices.Max(servers) {
			return false
		}
	}
	f.offer(0)
	return slices.Min(f.offered) >= slices.Max(f.offered)*7/8
}

// guaranteedFit returns the bytes that fit no matter which servers placement chooses. With exactly width servers,
// or with very many, that is nearly all of the free space. Segments fit until all but width-1 servers are
// full. At worst the full ones are those with the least free space. Filling those servers takes at least
// the sum of their free space, and at least width times the largest free space among them.
func (f fill) guaranteedFit(width int) float64 {
	if f.servers < width {
		return 0
	}
	f.offer(0)
	slices.Sort(f.offered)
	smallest := f.offered[:f.servers-width+1]
	var sum float64
	for _, bytes := range smallest {
		sum += bytes
	}
	return max(sum, float64(width)*slices.Max(smallest))
}

// placeWorstCase places segments on the servers that have the least free space, where they harm a promise most.
func (f fill) placeWorstCase(width int, bytes float64) {
	f.offer(0)
	var open []int
	for server, free := range f.offered {
		if free > 0 {
			open = append(open, server)
		}
	}
	slices.SortStableFunc(open, func(a, b int) int { return cmp.Compare(f.offered[a], f.offered[b]) })
	worst := open[:min(width, len(open))]
	for i, server := range f.server {
		if slices.Contains(worst, server) {
			f.free[i] *= max(0, 1-bytes/float64(width)/f.offered[server])
		}
	}
}
