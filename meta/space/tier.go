package space

import (
	"strake/internal/layout"
	"strake/internal/space/fit"
	"strake/meta/placement"
	"strake/meta/state"
)

// TierOf returns the devices of a tier that take new shards, with the room that they have for
// data. The result's Promised list is empty.
func TierOf(cluster placement.Cluster, tier layout.Tier) fit.Cell {
	cell := fit.Cell{Single: cluster.Single}
	for i := range cluster.Devices {
		d := &cluster.Devices[i]
		takesShards := d.Up && (d.State == state.DeviceUp || d.State == state.DeviceLimping)
		if d.Tier != tier || !takesShards {
			continue
		}
		free := int64(d.Free()) - int64(layout.ForData.Kept(d.Total))
		cell.Devices = append(cell.Devices, fit.Device{Server: d.Server, Domain: d.Domain, Total: d.Total, Used: d.Used + d.Reserved, Free: free})
	}
	return cell
}
