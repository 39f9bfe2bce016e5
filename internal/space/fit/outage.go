package fit

import (
	"slices"

	"strake/internal/layout"
)

// Headroom returns the part of a device or a tier that garbage collection keeps free to work in.
func Headroom(total uint64) uint64 { return total / 25 }

// Headroom returns the total headroom of all devices.
func (c Cell) Headroom() (bytes uint64) {
	for _, d := range c.Devices {
		bytes += Headroom(d.Total)
	}
	return bytes
}

// Without returns the cell without the devices of some servers.
func (c Cell) Without(servers ...layout.ServerID) Cell {
	c.Devices = slices.DeleteFunc(slices.Clone(c.Devices), func(d Device) bool { return slices.Contains(servers, d.Server) })
	return c
}

// Largest returns the server with the most space, whose failure costs the cell the most capacity.
func (c Cell) Largest() (largest layout.ServerID) {
	totals := map[layout.ServerID]uint64{}
	for _, d := range c.Devices {
		totals[d.Server] += d.Total
		if totals[d.Server] > totals[largest] {
			largest = d.Server
		}
	}
	return largest
}

// OverwriteLimit returns how much live data of a geometry the cell can go on overwriting. Call it on the
// result of [Cell.Without] for the servers that are down. All of the data ends up on the remaining servers,
// which must also hold their headroom and the promised data. If they are fewer than k+m, its segments get
// narrower and so larger; the result is what the data takes at its full width.
func (c Cell) OverwriteLimit(g layout.Geometry) uint64 {
	empty := c.Emptied()
	for i := range empty.Devices {
		empty.Devices[i].Free -= int64(Headroom(empty.Devices[i].Total))
	}
	return Load{c.Geometry(g), uint64(max(empty.Room(g), 0))}.As(g).Bytes
}
