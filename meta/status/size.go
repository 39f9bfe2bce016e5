package status

import (
	"cmp"
	"errors"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/space/fit"
	"strake/meta/placement"
	"strake/meta/space"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// CheckNewVolume refuses a volume that its tier could not hold even if it were empty. Volumes are
// thin, so other volumes do not count. The state checks only the sum of the devices.
func (rp *Reporter) CheckNewVolume(r *pb.CreateVolumeRequest, g layout.Geometry, tier layout.Tier) error {
	view := rp.Store.View()
	if _, err := view.Resolve(wire.RefIn(r.GetTenant(), r.GetName(), 0)); err == nil || r.GetOvercommit() {
		return nil // an existing name is a retry or another error
	}
	return rp.CheckSize(view, "create volume "+r.GetName(), r.GetSizeBytes(), g, tier)
}

// CheckNewSize is CheckNewVolume for a volume that grows.
func (rp *Reporter) CheckNewSize(r *pb.ResizeVolumeRequest) error {
	view := rp.Store.View()
	v, err := view.Resolve(wire.RefIn(r.GetTenant(), r.GetName(), 0))
	if err != nil || r.GetOvercommit() || r.GetSizeBytes() <= v.QuotaBytes() {
		return nil
	}
	return rp.CheckSize(view, "resize volume "+r.GetName(), r.GetSizeBytes(), v.Geometry, v.Tier)
}

// CheckSize refuses a size that a tier could not hold in a geometry, or in the default one if g is
// zero. It leaves invalid arguments to the command. Error: NoSpace.
func (rp *Reporter) CheckSize(view *state.View, op string, size uint64, g layout.Geometry, tier layout.Tier) error {
	if size > layout.MaxVolumeBytes || size%layout.BlockSize != 0 || !tier.Valid() {
		return nil
	}
	t := &rp.overview(view).tiers[tier]
	if t.shared {
		if refusal, ok := errors.AsType[*errs.Error](view.CheckSize(op, size, g, tier, t.space.total)); ok {
			refusal.Message += " (devices that share a file system count once)"
			return refusal
		}
	}
	g = cmp.Or(g, rp.DefaultGeometry(view, tier))
	if !g.Valid() || g.Shards() > t.servers || size/uint64(g.K) <= t.smallest {
		return nil
	}
	most := uint64(t.empty.Room(g)) / uint64(g.Shards()) * uint64(g.K)
	beyondTheSum := view.CheckSize(op, size, g, tier, t.space.total) != nil // the command itself reports that error
	if size <= most+layout.BlockSize || beyondTheSum {
		return nil
	}
	return errs.New(errs.NoSpace, op, "%s is beyond %s's capacity: its servers differ in size, and hold %s at %v, which needs the same room on %d of them",
		layout.SizeText(size), tierName(view, tier), layout.SizeText(most), g, g.Shards()).WithHint("choose a smaller size or add devices")
}

// emptied returns the devices of a cluster with all of their size free, and the size of the smallest.
// It leaves out their failure domains, so that no size is refused that some placement could hold.
func emptied(cluster placement.Cluster) (cell fit.Cell, smallest uint64) {
	cell.Single = cluster.Single
	for i, d := range cluster.Devices {
		cell.Devices = append(cell.Devices, fit.Device{Server: d.Server, Total: d.Total, Free: int64(d.Total)})
		if i == 0 || d.Total < smallest {
			smallest = d.Total
		}
	}
	return cell, smallest
}

// checkBesideReservations warns of a thin volume that the reservations of others keep from being written in full.
func (rp *Reporter) checkBesideReservations(view *state.View, v *state.Volume, c *conditions) {
	var reserved []fit.Load
	var bytes uint64
	for other, settings := range space.Settled(view) {
		if !settings.Reserved || other.Tier != v.Tier {
			continue
		}
		if other.ID == v.ID {
			return
		}
		load := fit.Load{Geometry: other.Geometry, Bytes: space.Reservation(other.SizeBytes, other.Geometry)}
		reserved = append(reserved, load)
		bytes += load.Bytes
	}
	if bytes == 0 {
		return
	}
	cell := space.TierOf(rp.allUp(view), v.Tier).Emptied()
	cell.Promised = reserved
	if most := uint64(max(cell.Room(v.Geometry), 0)) / uint64(v.Geometry.Shards()) * uint64(v.Geometry.K); most < v.QuotaBytes() {
		c.warning(kindNoSpace, "at most %s of it can be written, because %s are reserved for other volumes\nadd devices before it fills up", layout.SizeText(most), layout.SizeText(bytes))
	}
}

// guaranteed returns the space that is reserved for the volumes of a tenant, or of all if it is empty.
func guaranteed(view *state.View, tenant string) (bytes uint64) {
	for v, settings := range space.Settled(view) {
		if settings.Reserved && (tenant == "" || v.Tenant == tenant) {
			bytes += space.Reservation(v.SizeBytes, v.Geometry)
		}
	}
	return bytes
}

// garbage returns the known garbage of the volumes that have recorded a root and are not removed.
func (rp *Reporter) garbage(view *state.View) (bytes uint64) {
	view.EachVolume(func(v *state.Volume) {
		if v.Counted() {
			bytes += rp.Space.Garbage(v)
		}
	})
	return bytes
}
