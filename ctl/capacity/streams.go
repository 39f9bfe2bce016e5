package capacity

import (
	"cmp"
	"math"
	"slices"
)

// The limits of a client; see docs/internals/scale-out.md.
const (
	maxOpenSegments = 16
	maxConnections  = 4 // to each server; writes use one for each device
	// connectionRate is about what one core moves through TLS, in bytes per second.
	connectionRate = 2e9
)

// The fractions of the hardware limits that long streams achieve. They are fitted to e2e/scaleout.
const (
	nodeShare   = 0.9  // of a node's link
	serverShare = 0.85 // of the servers and devices in use
)

// Nodes describes equal client machines.
type Nodes struct {
	Count    int
	LinkRate float64 // of one node, in each direction
}

// Streams are the expected rates of long sequential transfers, if no CPU is the bottleneck and nothing is
// cached. Besides devices and network, their limit may be "node link" or "connections".
type Streams struct {
	OneReader Throughput `json:"one_reader"`
	OneWriter Throughput `json:"one_writer"`
	// SameFile is the total of all nodes when they read one file in step, and OwnFiles when each reads a
	// different file.
	SameFile Throughput `json:"same_file"`
	OwnFiles Throughput `json:"own_files"`
}

// Streams estimates the rates that the given nodes get from the cell.
func (c Cell) Streams(n Nodes) Streams {
	return Streams{OneReader: c.readers(Nodes{1, n.LinkRate}, 1), OneWriter: c.writer(n.LinkRate), SameFile: c.readers(n, 1), OwnFiles: c.readers(n, n.Count)}
}

// openSegments is the number of segments across which a writer distributes large writes.
func (c Cell) openSegments() float64 {
	if c.devices() < 2*c.width() {
		return 1
	}
	return min(maxOpenSegments, c.devices())
}

// writer returns the rate of one writer, without the parity that it also sends.
func (c Cell) writer(nodeLink float64) Throughput {
	shards := c.openSegments() * c.width()
	servers, devices := min(shards, float64(c.Servers)), min(shards, c.devices())
	t := lowest(
		Throughput{nodeShare * nodeLink, "node link"},
		Throughput{serverShare * devices * c.WriteRate, "devices"},
		Throughput{serverShare * servers * c.LinkRate, "network"},
		Throughput{serverShare * min(devices, maxConnections*servers) * connectionRate, "connections"},
	)
	t.Rate *= c.efficiency()
	return t
}

// readers returns the total rate of the nodes if, together, they read the given number of distinct files.
func (c Cell) readers(n Nodes, files int) Throughput {
	nodes, servers := float64(n.Count), float64(c.Servers)
	return lowest(
		Throughput{nodeShare * nodes * n.LinkRate, "node link"},
		Throughput{c.busy(c.devices(), files) * c.ReadRate, "devices"},
		Throughput{c.busy(servers, files) * c.LinkRate, "network"},
		Throughput{nodes * c.busy(servers, 1) * maxConnections * connectionRate, "connections"},
	)
}

// busy returns how many servers or devices, out of all, are kept busy by reading the given number of files.
// At any place in a file, the data lies on k of them for each segment that its writer had open.
func (c Cell) busy(all float64, files int) float64 {
	k := float64(c.Geometry.K)
	untouched := math.Pow(1-k/all, float64(files)*c.openSegments())
	return max(k, serverShare*all*(1-untouched))
}

func lowest(limits ...Throughput) Throughput {
	return slices.MinFunc(limits, func(a, b Throughput) int { return cmp.Compare(a.Rate, b.Rate) })
}
