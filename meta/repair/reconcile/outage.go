package reconcile

import (
	"strake/internal/layout"
	"strake/internal/space/backpressure"
	"strake/internal/space/fit"
	"strake/meta/placement"
	"strake/meta/state"
)

const (
	// overwriteShare is the part of a tier's data that writers can still overwrite after a rebuild has stopped for them.
	overwriteShare = 10
	// outageShare is the part of a tier's capacity that must be away for a rebuild to stop.
	outageShare = 10
)

// outage limits the rebuild of a tier that misses several servers at once, such as a rack, and whose other devices
// could not hold all the data and still take overwrites. That rebuild would stop every writer, and servers that fail
// together usually return together. So it leaves room for the writers, and gives the rest to the segments that are most
// at risk. Devices that an operator has replaced do not return, and their shards may use all the room.
//
// The zero value sets no limit.
type outage struct {
	keepPermille uint64 // the part of each device that the rebuild leaves free
	longestShard uint64 // no device has room for a longer one
}

// LeavesRoom reports whether a rebuild leaves room for the writers of a tier, because of an outage.
func (p *Planner) LeavesRoom() bool { return p.outages != [len(layout.Tiers)]outage{} }

func (pl *plan) noteOutages() {
	for _, tier := range layout.Tiers {
		pl.p.outages[tier] = pl.outageIn(tier)
	}
}

func (pl *plan) outageIn(tier layout.Tier) (o outage) {
	r, d := &pl.p.rebuilds, &pl.p.domains
	data := max(r.lastDead[tier], r.passDead[tier])
	if data == 0 {
		return o
	}
	var away, left uint64
	servers := map[layout.ServerID]bool{}
	for device := range pl.view.AllDevices() {
		if device.Tier == tier && placement.Away(pl.view, &device) && !pl.view.Empty(device.ID) {
			away += device.Total
			servers[device.Server] = true
		}
	}
	var remaining []*placement.Device
	for i := range d.devices {
		device := &d.devices[i]
		if device.Tier != tier {
			continue
		}
		data += device.Used
		if d.inService[i] && !servers[device.Server] && device.State != state.DeviceDown {
			left += device.Total - min(device.Total, device.Other)
			remaining = append(remaining, device)
		}
	}
	unusable := backpressure.DataFloor.Bytes(left) + fit.Headroom(left)
	if len(servers) < 2 || away*outageShare <= away+left || data+unusable <= left {
		return o
	}
	o.keepPermille = min(1000, (unusable+data/overwriteShare)/max(1, left/1000))
	for _, device := range remaining {
		o.longestShard = max(o.longestShard, device.Free()-min(device.Free(), device.Total/1000*o.keepPermille))
	}
	return o
}
