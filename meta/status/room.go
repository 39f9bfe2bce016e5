package status

import (
	"cmp"

	"strake/internal/layout"
	"strake/internal/space/fit"
	"strake/meta/placement"
	"strake/meta/space"
	"strake/meta/state"
	"strake/proto/pb"
)

// This file estimates how much data is stored and how much more fits, as users count it: without parity and garbage.

func withoutParity(bytes uint64, g layout.Geometry) uint64 {
	return bytes / uint64(g.Shards()) * uint64(g.K)
}

func less(a, b uint64) uint64 { return a - min(a, b) }

// fraction returns part/whole, but at most 1.
func fraction(part, whole uint64) float64 { return min(1, float64(part)/float64(max(whole, 1))) }

// holdings sums up the segments of some volumes.
type holdings struct {
	sealed, garbage, open uint64 // with parity; an open segment counts with its full length
	sealedData, openData  uint64 // without parity and garbage
}

// holdingsOf sums up a tenant's segments in a tier, or those of all tenants if owner is empty.
func (rp *Reporter) holdingsOf(view *state.View, tier layout.Tier, owner string) (h holdings) {
	for _, id := range view.VolumeIDs() {
		v, _ := view.Volume(id)
		if v.Tier != tier || owner != "" && v.Tenant != owner {
			continue
		}
		garbage := min(v.StoredBytes, rp.Space.Garbage(&v))
		h.sealed += v.StoredBytes
		h.garbage += garbage
		h.open += v.ReservedBytes
		h.sealedData += withoutParity(v.StoredBytes-garbage, v.Geometry)
		h.openData += withoutParity(v.ReservedBytes, v.Geometry)
	}
	return h
}

// addRoom adds the amount of stored data and the remaining capacity to the status of the cell or of a tenant.
func (rp *Reporter) addRoom(view *state.View, r *pb.StatusReply) {
	cluster := placement.Of(view, rp.Alive.Present, rp.Alive.Usage)
	record, _ := state.Tenants.Get(view, r.Tenant)
	var chosen, hot layout.Geometry
	if len(record.Geometries) > 0 {
		chosen = record.Geometries[0]
	}
	for _, tier := range layout.Tiers {
		all := rp.holdingsOf(view, tier, "")
		own := all
		if r.Tenant != "" {
			own = rp.holdingsOf(view, tier, r.Tenant)
		}
		// The metadata does not say how full an open segment is, but the devices report the sum.
		devices, _ := rp.space(view, tier)
		openFill := fraction(less(devices.used, all.sealed), all.open)
		data := own.sealedData + uint64(openFill*float64(own.openData))

		cell := rp.tierOf(view, cluster, tier).Reclaimed(all.garbage)
		cell.Promised = rp.Space.Promised(view, tier)
		g := cell.Geometry(cmp.Or(chosen, rp.DefaultGeometry(view, tier)))
		room := withoutParity(uint64(max(cell.Room(g), 0)), g)

		r.DataBytes += data
		r.RoomBytes += room
		if tier == layout.Hot {
			hot = g
		}
		if len(r.Tiers) > 0 {
			r.Tiers[tier].DataBytes, r.Tiers[tier].RoomBytes = data, room
		}
	}
	r.RoomGeometry = hot.String()
	if space.StoredLimit(record) > 0 {
		r.RoomBytes = min(r.RoomBytes, roomInQuotas(record, space.AccountOf(view, r.Tenant, rp.Space.Garbage), hot))
	}
}

// roomInQuotas returns how much more data a tenant with quotas may store.
func roomInQuotas(record state.Tenant, a space.Account, g layout.Geometry) uint64 {
	room := withoutParity(less(space.StoredLimit(record), a.Total()), g)
	if record.QuotaBytes > 0 {
		room = min(room, less(record.QuotaBytes, withoutParity(a.Live, g)))
	}
	return room
}

// tierOf is space.TierOf, but devices that share a file system divide its space among them.
func (rp *Reporter) tierOf(view *state.View, cluster placement.Cluster, tier layout.Tier) fit.Cell {
	shared := map[string]*fileSystem{}
	for _, f := range rp.fileSystems(view, layout.Tiers[:]...) {
		if len(f.devices) > 1 {
			shared[f.reported.GetId()] = f
		}
	}
	if len(shared) == 0 {
		return space.TierOf(cluster, tier)
	}
	cell := fit.Cell{Single: cluster.Single}
	for i := range cluster.Devices {
		stats, _ := rp.Alive.Stats(cluster.Devices[i].ID)
		for _, d := range space.TierOf(placement.Cluster{Devices: cluster.Devices[i : i+1]}, tier).Devices {
			if f := shared[stats.FileSystem.GetId()]; f != nil {
				d = f.partOf(d)
			}
			cell.Devices = append(cell.Devices, d)
		}
	}
	return cell
}

// partOf reduces a device to its part of the file system.
func (f *fileSystem) partOf(d fit.Device) fit.Device {
	free := less(f.reported.GetFreeBytes(), f.claimed.reserved)
	d.Total = uint64(float64(d.Total) * fraction(f.reported.GetTotalBytes(), f.claimed.total))
	d.Free = int64(float64(d.Free) * fraction(free, f.claimed.free()))
	return d
}
