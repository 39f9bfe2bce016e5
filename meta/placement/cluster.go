package placement

import (
	"slices"

	"strake/internal/layout"
	"strake/meta/placement/topology"
	"strake/meta/state"
)

// Device is one device as placement sees it.
type Device struct {
	ID     layout.DeviceID
	Server layout.ServerID
	Domain string // its server's zone/rack/host, outermost first
	Total  uint64
	Used   uint64
	// Reserved is the space that is promised beyond Used. Other is the space that other data is known
	// to take on the disk.
	Reserved, Other uint64
	Busy            uint16 // load in thousandths, 0 to 1000
	State           state.DeviceState
	Up              bool // its server is up
	Tier            layout.Tier
}

// takes reports whether the device may get shards at all. A slow device may, but is used only when
// there are too few others.
func (d *Device) takes() bool {
	return d.Up && (d.State == state.DeviceUp || d.State == state.DeviceLimping)
}

func (d *Device) isSlow() bool { return d.State == state.DeviceLimping }

// free returns the bytes that are still available for a purpose.
func (d *Device) free(p layout.Purpose) uint64 {
	gone := d.Used + d.Reserved + d.Other + p.Kept(d.Total)
	return d.Total - min(d.Total, gone)
}

// Free returns the device's free bytes, including the reserve.
func (d *Device) Free() uint64 { return d.Total - min(d.Total, d.Used+d.Reserved+d.Other) }

// Space returns the device's size and usage.
func (d *Device) Space() topology.Space {
	return topology.Space{Total: d.Total, Taken: d.Used + d.Reserved, Other: d.Other}
}

// weight returns the free MiB times the idleness. It is at least 1, because only usable devices are weighed. It has
// at most 34 bits, so a sum over all groups does not overflow.
func (d *Device) weight(p layout.Purpose) uint64 {
	return max(1, min(d.free(p)>>20, 1<<34)*d.idle()/1000)
}

// room returns the free fraction of the device in millionths, times the idleness.
func (d *Device) room(p layout.Purpose) uint64 {
	return (d.free(p) >> 10) * 1000 / max(1, d.Total>>20) * d.idle()
}

// idle returns 1000 minus the load. It is at least 50, so a busy device keeps a twentieth of its weight.
func (d *Device) idle() uint64 { return 1000 - uint64(min(d.Busy, 950)) }

// Cluster is every device that is not dead, in id order.
type Cluster struct {
	Devices []Device
	// Single says that the cell has one server only: shards may then share it.
	Single bool
}

// Figures holds a device's latest usage statistics, which the leader gets from heartbeats.
type Figures struct {
	Used, Reserved, Other uint64
	Busy                  uint16
}

// Of builds the cluster from a view. up reports whether a server is sending heartbeats. figures returns usage
// statistics that are newer than the replicated record, and may be nil.
func Of(view *state.View, up func(layout.ServerID) bool, figures func(layout.DeviceID) (Figures, bool)) Cluster {
	servers := view.Servers()
	byID := make(map[layout.ServerID]*state.Server, len(servers))
	for i := range servers {
		byID[servers[i].ID] = &servers[i]
	}
	c := Cluster{Single: len(servers) == 1}
	_, devices := view.FleetSize()
	c.Devices = slices.Grow(c.Devices, devices)
	for d := range view.AllDevices() {
		if d.State == state.DeviceDead {
			continue
		}
		s := byID[d.Server]
		out := Device{ID: d.ID, Server: d.Server, Domain: s.Domain, Total: d.Total, Used: d.Used, Reserved: d.Reserved,
			State: d.State, Tier: d.Tier, Up: s.Up && up(s.ID)}
		if figures != nil {
			if f, ok := figures(d.ID); ok {
				out.Used, out.Reserved, out.Other, out.Busy = f.Used, f.Reserved, f.Other, f.Busy
			}
		}
		c.Devices = append(c.Devices, out)
	}
	return c
}

// Away reports whether a device is missing with its server, and may return with it. That stays so after the
// device is declared dead, until an operator replaces or drains it.
func Away(view *state.View, d *state.Device) bool {
	server, _ := view.Server(d.Server)
	return !server.Up && d.Wish == state.WishNone
}

// In returns the part of the cluster that is in a tier.
func (c Cluster) In(tier layout.Tier) Cluster {
	c.Devices = slices.DeleteFunc(slices.Clone(c.Devices), func(d Device) bool { return d.Tier != tier })
	return c
}
