package capacity

import (
	"math"
	"time"

	"strake/internal/layout"
	"strake/internal/space/fit"
)

// Cell describes a cell of equal servers. All numbers are positive, and there are at least k+m
// servers. Rates are in bytes per second, and fractions at most 1.
type Cell struct {
	Servers     int
	Devices     int // per server
	DeviceBytes float64
	ReadRate    float64 // of one device
	WriteRate   float64
	LinkRate    float64 // of one server, in each direction

	Geometry    layout.Geometry
	ShardLength float64
	Fill        float64 // the fraction of each device that holds shards

	RebuildShare float64       // the fraction of each device and link that rebuilds get
	RebuildAfter time.Duration // from a failure to the start of its rebuild; may be 0
	FailureRate  float64       // of one device, per year

	// The parameters that placement and the reconciler use in a cell of this size.
	Scatter           int
	Rebuilds          int // concurrent rebuilds in the whole cell
	RebuildsPerDevice int
}

// warnFill is the fill level at which a cell begins to warn; see layout.Warn.
const warnFill = 0.85

func (c Cell) devices() float64 { return float64(c.Servers) * float64(c.Devices) }
func (c Cell) width() float64   { return float64(c.Geometry.Shards()) }

// efficiency is the fraction of stored bytes that are data.
func (c Cell) efficiency() float64 { return float64(c.Geometry.K) / c.width() }

// RawBytes is the size of all devices.
func (c Cell) RawBytes() float64 { return c.devices() * c.DeviceBytes }

// UsableBytes is the most data that fits, after subtracting parity and the reserve.
func (c Cell) UsableBytes() float64 {
	return c.devices() * (c.DeviceBytes - float64(layout.ForData.Kept(uint64(c.DeviceBytes)))) * c.efficiency()
}

// RecommendedBytes is the most data with which the cell stays below its fill warning after a
// server's shards were rebuilt on the others, and can be overwritten while a server is down.
// If the cell cannot write at all with one server down, only the first condition applies.
func (c Cell) RecommendedBytes() float64 {
	fill := warnFill * float64(c.Servers-1) / float64(c.Servers)
	if limit := c.OverwriteFill(); limit > 0 {
		fill = min(fill, limit)
	}
	return c.RawBytes() * fill * c.efficiency()
}

// OverwriteBytes is the most data that can be overwritten while a server is down.
func (c Cell) OverwriteBytes() float64 { return c.RawBytes() * c.OverwriteFill() * c.efficiency() }

// OverwriteFill is OverwriteBytes plus its parity, as a fraction of the raw space.
func (c Cell) OverwriteFill() float64 {
	// The fraction does not depend on the size of the equal servers, and this size cannot overflow.
	const size = 1 << 40
	var left fit.Cell
	for id := range layout.ServerID(c.Servers - 1) {
		left.Devices = append(left.Devices, fit.Device{Server: id, Total: size, Free: int64(size - layout.ForData.Kept(size))})
	}
	return float64(left.OverwriteLimit(c.Geometry)) / size / float64(c.Servers)
}

// Throughput is the rate of large reads or writes that the hardware allows.
type Throughput struct {
	Rate      float64 `json:"bytes_per_s"`
	LimitedBy string  `json:"limited_by"` // devices or network
}

// Read returns the cell's read throughput. Reads fetch no parity.
func (c Cell) Read() Throughput { return c.throughput(c.ReadRate, 1) }

// Write returns the cell's write throughput, without parity.
func (c Cell) Write() Throughput { return c.throughput(c.WriteRate, c.efficiency()) }

func (c Cell) throughput(deviceRate, useful float64) Throughput {
	if rate := float64(c.Devices) * deviceRate; rate <= c.LinkRate {
		return Throughput{float64(c.Servers) * rate * useful, "devices"}
	}
	return Throughput{float64(c.Servers) * c.LinkRate * useful, "network"}
}

// Segments is the number of full segments at the cell's fill.
func (c Cell) Segments() float64 {
	return math.Ceil(c.RawBytes() * c.Fill / (c.width() * c.ShardLength))
}

// Bytes of a metadata server's heap, fitted to `make simulate-scale`.
const (
	bytesPerSegment = 100
	bytesPerShard   = 21
)

// MetadataBytes is the live heap that the segments take in each metadata server.
func (c Cell) MetadataBytes() float64 {
	return c.Segments() * (bytesPerSegment + bytesPerShard*c.width())
}
