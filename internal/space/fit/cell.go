package fit

import (
	"cmp"
	"math"
	"slices"

	"strake/internal/layout"
)

// Device is a device that takes new shards.
type Device struct {
	Server layout.ServerID
	Domain string // its server's failure domain: zone/rack/host, outermost first
	Total  uint64
	Used   uint64 // bytes used by shards
	// Free is what new shards may take. It is negative if shards lie in the device's reserve.
	Free int64
}

// Load is an amount of data in segments of one geometry.
type Load struct {
	Geometry layout.Geometry
	Bytes    uint64 // with parity
}

// As returns the same data in another geometry.
func (l Load) As(g layout.Geometry) Load {
	growth := float64(g.Shards()*int(l.Geometry.K)) / float64(l.Geometry.Shards()*int(g.K))
	return Load{g, uint64(float64(l.Bytes) * growth)}
}

// Cell describes the devices of one tier, and the space that has been promised on them. Its methods do not change it.
type Cell struct {
	Devices []Device
	// Single says that the cell has one server only, whose devices then stand for servers.
	Single bool
	// Promised is the data that is not stored yet, and must find room whenever it is written.
	Promised []Load
}

// Room returns how many more bytes fit in segments of a geometry, such that everything that is
// promised still fits afterwards. If the promises do not fit even now, the result is the shortfall, as a
// negative number. The room of a volume with a promise of its own is Room plus that promise.
//
// The promised data still fits after an eighth of the room is allocated, wherever placement puts that
// eighth. A caller that enforces the promises must therefore call Room again after each eighth.
//
// Segments are as wide as [Cell.Geometry] says. Room does not count the narrower ones that
// placement resorts to when devices are full.
func (c Cell) Room(g layout.Geometry) int64 {
	now := newFill(c)
	promised := c.promises()
	if lacking := now.clone().placeAll(promised); lacking > 0 {
		return -int64(lacking)
	}
	g = c.Geometry(g)
	most := now.clone().place(g, unlimited)
	if len(promised) == 0 {
		return int64(most)
	}
	// The new data comes first, because its writer does not wait for the promised data.
	var least float64
	for most-least > max(layout.BlockSize, least/precision) {
		try, expected, worst := (least+most)/2, now.clone(), now.clone()
		expected.place(g, try)
		worst.placeWorstCase(g.Shards(), try*worstCaseShare)
		if expected.placeAll(promised) > 0 || worst.placeAll(promised) > 0 {
			most = try
		} else {
			least = try
		}
	}
	return int64(least)
}

// precision bounds the search of Room: its result is too low by at most 1/precision.
const precision = 1024

// Fits reports whether the loads fit at their full width, in addition to the promised data.
func (c Cell) Fits(loads ...Load) bool {
	for _, l := range loads {
		if l.Bytes > 0 && l.Geometry.Shards() > c.Servers() {
			return false
		}
	}
	c.Promised = slices.Concat(c.Promised, loads)
	return c.Lacking() == 0
}

// Lacking returns how many of the promised bytes are not guaranteed to fit.
func (c Cell) Lacking() uint64 { return uint64(newFill(c).placeAll(c.promises())) }

// MayFit reports whether the promised data fits without a safety margin, that is, if placement chooses well.
func (c Cell) MayFit() bool {
	f := newFill(c)
	for _, l := range slices.Backward(c.promises()) {
		if float64(l.Bytes)-f.place(l.Geometry, float64(l.Bytes)) > rounding {
			return false
		}
	}
	return true
}

// promises adds up the promises by the geometry that they would get. The narrowest come first,
// which is the worst order: they can use up a server without which the wider ones do not fit.
func (c Cell) promises() []Load {
	var sums []Load
	for _, p := range c.Promised {
		i := slices.IndexFunc(sums, func(sum Load) bool { return sum.Geometry == p.Geometry })
		if i >= 0 {
			sums[i].Bytes += p.Bytes
		} else if p.Bytes > 0 {
			sums = append(sums, p)
		}
	}
	for i := range sums {
		sums[i].Geometry = c.Geometry(sums[i].Geometry)
	}
	slices.SortFunc(sums, func(a, b Load) int {
		return cmp.Or(cmp.Compare(a.Geometry.Shards(), b.Geometry.Shards()), cmp.Compare(a.Geometry.M, b.Geometry.M))
	})
	return sums
}

// Servers returns how many shards a segment can have at most.
func (c Cell) Servers() int {
	if c.Single {
		return len(c.Devices)
	}
	servers := map[layout.ServerID]bool{}
	for _, d := range c.Devices {
		servers[d.Server] = true
	}
	return len(servers)
}

// Geometry returns the geometry of new segments: g, with a lower k if there are too few servers.
// With m servers or fewer it returns g, although no segment can be placed.
func (c Cell) Geometry(g layout.Geometry) layout.Geometry {
	if k := c.Servers() - int(g.M); k >= 1 && k < int(g.K) {
		g.K = uint8(k)
	}
	return g
}

// Reclaimed returns the cell after the given number of bytes of its shards were deleted. Each device frees the same
// fraction of what it holds.
func (c Cell) Reclaimed(bytes uint64) Cell {
	var used uint64
	for _, d := range c.Devices {
		used += d.Used
	}
	part := min(1, float64(bytes)/float64(max(used, 1)))
	c.Devices = slices.Clone(c.Devices)
	for i := range c.Devices {
		d := &c.Devices[i]
		freed := min(d.Used, uint64(part*float64(d.Used)))
		d.Used -= freed
		d.Free += int64(freed)
	}
	return c
}

// Emptied returns the cell without its shards. Other files and the reserve still take their part.
func (c Cell) Emptied() Cell { return c.Reclaimed(math.MaxUint64) }
