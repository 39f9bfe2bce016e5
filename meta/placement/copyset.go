package placement

import (
	"cmp"
	"slices"

	"strake/internal/layout"
)

// DefaultScatter is the minimum scatter width. That is the number of other devices with which a device shares
// segments, and therefore the number that take part in rebuilding it.
const DefaultScatter = 24

// maxScatter limits ScatterFor.
const maxScatter = 128

// ScatterFor returns the scatter width for a cluster with the given number of devices: 1% of them, clamped between
// DefaultScatter and 128. A device is rebuilt from that many others, so with a fixed width a large cell would rebuild
// no faster than a small one.
func ScatterFor(devices int) int { return min(max(devices/100, DefaultScatter), maxScatter) }

// permutations returns P, the number of permutations, for segments of n shards.
func permutations(scatter, n int) int { return max(1, (scatter+n-2)/max(1, n-1)) }

// copysets holds the groups for one segment width and one failure-domain constraint (topology.Spacing). A
// group is one copyset. It lists device positions, and records the permutation that it came from and where
// it starts in it.
type copysets struct {
	orders [][]int // permutations of device positions
	groups []group
}

type group struct {
	members []int
	order   int // which permutation
	from    int // index of its first member in that permutation
}

// buildCopysets builds the copysets of width n. They include devices that can't take shards now, so that
// the groups are unchanged when those devices return. It returns no groups if there are too few domains.
//
// When the shards per zone or rack are capped and the racks are uneven, a permutation gives more groups,
// because it uses the devices of small racks repeatedly. buildCopysets then uses fewer permutations to
// compensate.
func buildCopysets(c *Cluster, sep separation, n, scatter int) copysets {
	var sets copysets
	if sep.apart.count < n {
		return sets
	}
	expectedGroups := permutations(scatter, n) * ((len(c.Devices) + n - 1) / n)
	for p := range permutations(scatter, n) {
		order := permute(c, p)
		groups := partition(order, sep, n)
		if sep.Most > 0 && p > 0 && len(sets.groups)+len(groups) > expectedGroups+expectedGroups/5 {
			break
		}
		sets.orders = append(sets.orders, order)
		places := make([]int, len(order))
		for place, device := range order {
			places[device] = place
		}
		for _, members := range groups {
			sets.groups = append(sets.groups, group{members, p, places[members[0]]})
		}
	}
	return sets
}

// permute orders the devices by a hash of permutation and id.
func permute(c *Cluster, p int) []int {
	order := make([]int, len(c.Devices))
	keys := make([]uint64, len(c.Devices))
	for i := range order {
		order[i], keys[i] = i, mix(uint64(c.Devices[i].ID)^mix(uint64(p)+1))
	}
	slices.SortFunc(order, func(a, b int) int {
		return cmp.Or(cmp.Compare(keys[a], keys[b]), cmp.Compare(c.Devices[a].ID, c.Devices[b].ID))
	})
	return order
}

// mix is the finalizer of splitmix64. Every input bit affects every output bit.
func mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// partition splits a permutation into groups of n. Each group takes the first remaining devices that fit. Incomplete
// groups at the end are filled from the start of the permutation. When the shards per zone or rack are
// capped, there can be many incomplete groups, so the devices that fill them are rotated.
func partition(order []int, sep separation, n int) (groups [][]int) {
	left, fillers := slices.Clone(order), slices.Clone(order)
	for len(left) > 0 {
		members, read := sep.take(nil, left, n)
		isMember := func(d int) bool { return slices.Contains(members, d) }
		skipped := slices.DeleteFunc(left[:read], isMember)
		copy(left[read-len(skipped):], skipped)
		left = left[read-len(skipped):]
		if len(members) < n {
			members, _ = sep.take(members, fillers, n)
			if sep.Most > 0 {
				fillers = append(slices.DeleteFunc(fillers, isMember), members...)
			}
		}
		if len(members) < n {
			return groups // unreachable, because the cluster allows the spacing
		}
		groups = append(groups, members)
	}
	return groups
}

// repair returns the group with its unusable members replaced by the next usable devices of the permutation, or nil
// if there are too few.
func (sets *copysets) repair(g group, sep separation, usable func(int) bool) []int {
	unusable := func(m int) bool { return !usable(m) }
	if !slices.ContainsFunc(g.members, unusable) {
		return g.members
	}
	fit, order := slices.DeleteFunc(slices.Clone(g.members), unusable), sets.orders[g.order]
	for i := range order {
		if d := order[(g.from+i)%len(order)]; usable(d) && sep.admits(fit, d) {
			fit = append(fit, d)
			if len(fit) == len(g.members) {
				return fit
			}
		}
	}
	return nil
}

// ScatterBound returns the maximum number of devices with which one device shares segments, in a cluster where every
// device takes shards. A scatter of 0 means DefaultScatter.
func ScatterBound(g layout.Geometry, scatter int) int {
	if scatter == 0 {
		scatter = DefaultScatter
	}
	return 2 * permutations(scatter, g.Shards()) * (g.Shards() - 1)
}
