package fit

import (
	"math"
	"slices"
	"strings"

	"strake/internal/layout"
)

const (
	unlimited = math.MaxFloat64
	// rounding is the number of bytes below which a difference comes from floating point.
	rounding = layout.BlockSize / 4
	// Placement treats devices as equally empty if their free fractions differ by less than a quarter,
	// or by less than a hundredth of the device. The model does the same: it fills devices down to a
	// watermark of free space (the mark), and lowers that in steps of that size.
	markStep   = 0.75
	lowestMark = 0.01
	// pathLevels is the depth of a domain path: zone, rack and host.
	pathLevels = 3
)

// fill is a model of a cell's free space, into which data is placed without choosing individual segments.
type fill struct {
	*topology
	free []float64 // by device
}

// topology is the part of a fill that placing data does not change. Servers and domains are numbered from 0.
type topology struct {
	total   []float64 // by device
	server  []int     // by device
	servers int
	levels  [pathLevels]domains // the widest first

	// These are the buffers of one step, which all clones of a fill share.
	offered []float64 // by server: its free bytes above the mark
	supply  []supply  // by domain
}

// domains are the failure domains of one level.
type domains struct {
	of    []int // by server
	count int
}

// supply is the capacity of a set of servers as a function of the depth: bytes + depths*depth. The depth is
// the sum of the new segments' shard lengths. A server gets at most one shard of each segment, and so at
// most depth bytes. depths counts the servers that have that much free, and bytes is the free space of the
// others.
type supply struct {
	bytes  float64
	depths int
}

func (s supply) at(depth float64) float64 { return s.bytes + float64(s.depths)*depth }

func newFill(c Cell) fill {
	f := fill{topology: &topology{}}
	var paths []string // by server
	numbers := map[layout.ServerID]int{}
	for _, d := range c.Devices {
		n, known := numbers[d.Server]
		if !known || c.Single {
			n = len(paths)
			numbers[d.Server] = n
			paths = append(paths, layout.CleanDomain(d.Domain))
		}
		f.server = append(f.server, n)
		f.total = append(f.total, float64(d.Total))
		f.free = append(f.free, float64(max(d.Free, 0)))
	}
	if c.Single {
		clear(paths)
	}
	f.servers = len(paths)
	for level := range f.levels {
		f.levels[level] = domainsAt(paths, level)
	}
	f.offered, f.supply = make([]float64, f.servers), make([]supply, f.servers)
	return f
}

// domainsAt numbers the domains of a level. A server without a path is a domain of its own.
func domainsAt(paths []string, level int) (d domains) {
	numbers := map[string]int{}
	for _, path := range paths {
		parts := strings.SplitN(path, "/", pathLevels)
		name := strings.Join(parts[:min(level+1, len(parts))], "/")
		n, known := numbers[name]
		if !known || path == "" {
			n = d.count
			numbers[name] = n
			d.count++
		}
		d.of = append(d.of, n)
	}
	return d
}

func (f fill) clone() fill { return fill{f.topology, slices.Clone(f.free)} }

// place places up to the given number of bytes, and returns how many fit.
func (f fill) place(g layout.Geometry, bytes float64) float64 {
	placed := f.placeSpread(g, bytes)
	return placed + f.placeCrowded(g, bytes-placed)
}

// placeSpread places the segments that survive the loss of a host. Like placement, it gives each shard
// a zone of its own for as long as it can, then a rack, then a host, and then each host m shards.
func (f fill) placeSpread(g layout.Geometry, bytes float64) (placed float64) {
	for _, level := range f.levels {
		placed += f.placeApart(level, 1, g.Shards(), bytes-placed)
	}
	if hosts := f.hosts(); hosts.count == 1 { // there is no other host to prefer
		placed += f.placeApart(hosts, g.Shards(), g.Shards(), bytes-placed)
	} else if hosts.count < f.servers {
		placed += f.placeApart(hosts, int(g.M), g.Shards(), bytes-placed)
	}
	return placed
}

// placeCrowded places segments of which a host gets more than m shards, and as few more as possible.
func (f fill) placeCrowded(g layout.Geometry, bytes float64) (placed float64) {
	for share := int(g.M) + 1; share <= g.Shards() && f.hosts().count < f.servers; share++ {
		placed += f.placeApart(f.hosts(), share, g.Shards(), bytes-placed)
	}
	return placed
}

func (f fill) hosts() domains { return f.levels[pathLevels-1] }

// placeApart places segments of which each domain gets at most share shards. Like placement, it
// uses the emptiest devices first: it lowers a mark, and takes only what is free above it.
func (f fill) placeApart(level domains, share, width int, bytes float64) (placed float64) {
	if level.count*share < width {
		return 0
	}
	var mark float64
	for i, free := range f.free {
		mark = max(mark, free/max(f.total[i], 1))
	}
	for mark > 0 && bytes-placed > rounding/2 {
		mark *= markStep
		if mark < lowestMark {
			mark = 0
		}
		f.offer(mark)
		depth := f.deepest(level, share, width)
		part := min(1, (bytes-placed)/max(depth*float64(width), 1))
		f.take(level, share, mark, depth, part)
		placed += depth * float64(width) * part
	}
	return placed
}

// offer sets what each server has free above a mark.
func (f fill) offer(mark float64) {
	clear(f.offered)
	for i := range f.free {
		f.offered[f.server[i]] += f.above(i, mark)
	}
}

// above returns what a device has free above a mark, which is a fraction of the device's size.
func (f fill) above(device int, mark float64) float64 {
	return max(0, f.free[device]-mark*f.total[device])
}

// deepest returns the greatest depth that fits in the offered bytes. The depth is the sum of the segments'
// shard lengths. A server takes at most depth bytes and a domain at most share*depth. All servers together
// must take width*depth. Each pass lowers the depth to what the servers and domains that are not at their
// limit can support, which brings at least one more to its limit.
func (f fill) deepest(level domains, share, width int) float64 {
	depth := math.MaxFloat64 / float64(f.servers+width)
	for {
		var sum supply
		for _, s := range f.supplies(level, depth) {
			if s.at(depth) >= float64(share)*depth {
				s = supply{depths: share}
			}
			sum.bytes += s.bytes
			sum.depths += s.depths
		}
		if sum.depths >= width {
			return depth
		}
		next := sum.bytes / float64(width-sum.depths)
		if next >= depth {
			return depth
		}
		depth = next
	}
}

// supplies returns what the servers of each domain can take at a depth.
func (f fill) supplies(level domains, depth float64) []supply {
	list := f.supply[:level.count]
	clear(list)
	for server, bytes := range f.offered {
		if bytes >= depth {
			list[level.of[server]].depths++
		} else {
			list[level.of[server]].bytes += bytes
		}
	}
	return list
}

// take subtracts segments of the given total depth, scaled by part, from the devices' free space.
func (f fill) take(level domains, share int, mark, depth, part float64) {
	if depth == 0 {
		return
	}
	supplies := f.supplies(level, depth)
	for i := range f.free {
		server := f.server[i]
		offered := f.offered[server]
		if offered == 0 {
			continue
		}
		ofServer := min(1, depth/offered)
		ofDomain := min(1, float64(share)*depth/supplies[level.of[server]].at(depth))
		f.free[i] -= f.above(i, mark) * ofServer * ofDomain * part
	}
}
