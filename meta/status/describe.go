package status

import (
	"fmt"
	"slices"
	"time"

	"strake/internal/layout"
	"strake/meta/fleet"
	"strake/meta/repair/reconcile"
	"strake/meta/space"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// Brief describes a volume using only its metadata records and the amount of its garbage.
func (rp *Reporter) Brief(view *state.View, v *state.Volume) *pb.Volume {
	out := wire.VolumeOut(view, v)
	out.GarbageBytes = rp.Space.Garbage(v)
	settings, _ := space.VolumeSettings.Get(view, space.Key(v))
	if settings.Reserved && !v.Removed {
		out.GuaranteedBytes = space.Reservation(v.SizeBytes, v.Geometry)
	}
	if settings.Emergency(rp.Store.Runtime.Now()) {
		out.EmergencyUntilUnix = uint64(settings.EmergencyUntil)
	}
	return out
}

// Volume describes a volume, including the information that only the leader has. If full is set, it adds
// the fields that require a scan of all the volume's segments.
func (rp *Reporter) Volume(view *state.View, v *state.Volume, full bool) *pb.Volume {
	out := rp.Brief(view, v)
	out.Pressed = rp.Alive.ShortOfSpace(view, v.Tier) || rp.Space.LacksHeadroom(view, v)
	out.OutlivedSeq = uint64(rp.Planner.Held(view, v.ID).Outlived)
	out.SnapshotsStamp = space.HeldStamp(view, v)
	out.DisputedSegments = wire.SegmentIDsOut(disputed(view, v))
	if w, waits := rp.Blocked.Of(v.ID, time.Now()); waits {
		out.Blocked = w.Text(view)
	}
	rp.Planner.With(func(p *reconcile.Planner, _ time.Duration) {
		loss := p.LossOf(v.ID)
		out.LostSegments, out.Evacuate = wire.SegmentIDsOut(loss.Segments), wire.SegmentIDsOut(loss.Evacuate)
	})
	if full {
		out.SnapshotBytes, out.OffTierBytes = view.HeldBySnapshots(v), view.BytesOffTier(v)
		var exclusive uint64 // a measured value, whereas HeldBySnapshots is an estimate
		for _, freed := range rp.Space.FreesEach(view, v.ID) {
			exclusive += freed.Now + freed.Later
		}
		out.SnapshotBytes = max(out.SnapshotBytes, exclusive)
		rp.addFiles(view, v, out)
		rp.addHealth(view, rp.damage(view), v, out)
		g, inherited := weakest(view, v)
		out.Weakest, out.WeakestInherited = &pb.Geometry{K: uint32(g.K), M: uint32(g.M)}, inherited
		out.WaitsFor = rp.waitsFor(view, v, out.OffTierBytes)
	}
	return out
}

// Volumes describes a page of volumes.
func (rp *Reporter) Volumes(view *state.View, page []state.Volume) (list []*pb.Volume) {
	d := rp.damage(view)
	for i := range page {
		list = append(list, rp.Brief(view, &page[i]))
		rp.addHealth(view, d, &page[i], list[i])
	}
	return list
}

// Server describes a chunk server and its devices.
func (rp *Reporter) Server(view *state.View, srv *state.Server) *pb.Server {
	out := &pb.Server{
		Id: uint64(srv.ID), Uuid: slices.Clone(srv.UUID[:]), DataAddress: srv.DataAddress, ControlAddress: srv.ControlAddress,
		Domain: srv.Domain, Version: srv.Version, State: "down", Drained: drained(view, srv), Transport: rp.transport(srv),
	}
	if srv.Up && rp.Alive.Up(srv.ID) {
		out.State = "up"
	}
	window, _ := fleet.MaintenanceOf(view, srv.ID, rp.Store.Runtime.Now())
	out.MaintenanceUntilUnix = window.UntilUnix
	if silent := rp.Alive.Silence(srv.ID); silent < fleet.Forever {
		out.SilentMs = uint64(silent.Milliseconds())
	}
	linkNote := rp.Links.Note(view, srv.ID) // The first device without a note of its own carries it.
	for _, id := range srv.Devices {
		d, ok := view.Device(id)
		if !ok {
			continue
		}
		stats, ok := rp.Alive.Stats(id)
		if ok {
			d.Total, d.Used, d.Reserved = stats.Total, stats.Used, stats.Reserved
		}
		dev := wire.DeviceOut(&d)
		dev.Note = rp.Alive.Refusal(id)
		if dev.Note == "" && d.State == state.DeviceLimping {
			_, why := rp.Slow.Slow(&d)
			dev.Note = fmt.Sprintf("device %d is slow (%s)", id, why)
		}
		if why, _ := rp.Prober.Refusing(&d); dev.Note == "" && why != "" {
			dev.Note = fmt.Sprintf("device %d gets no new shards: %s", id, why)
		}
		if d.State == state.DeviceDraining {
			rp.drainOut(view, id, dev)
		}
		if dev.Note == "" {
			dev.Note, linkNote = linkNote, ""
		}
		if out.State == "down" && (d.State == state.DeviceUp || d.State == state.DeviceLimping) {
			dev.State = "down" // the record has its server's last report
		}
		dev.OtherBytes, dev.Capacity = stats.Other, rp.Shares.CapacityOf(id)
		out.Devices = append(out.Devices, dev)
	}
	return out
}

// drained reports whether a server's drain is done: none of its devices holds or takes a shard.
func drained(view *state.View, srv *state.Server) (requested bool) {
	for _, id := range srv.Devices {
		d, _ := view.Device(id)
		if !view.Empty(id) || d.Wish == state.WishNone {
			return false
		}
		requested = requested || d.Wish == state.WishDrained
	}
	return requested
}

// replaced reports whether a device was removed for good and all its shards have left it.
func replaced(view *state.View, d *state.Device) bool {
	return d.Wish == state.WishRemoved && view.Empty(d.ID)
}

// drainOut notes that a draining device is empty, or holds only open segments, which no task moves.
func (rp *Reporter) drainOut(view *state.View, id layout.DeviceID, out *pb.Device) {
	left, _ := view.SegmentsOnDevice(id, 0, state.MaxPage)
	switch {
	case len(left) == 0:
		out.State = "drained"
	case out.Note == "" && awaitRewrite(view, left):
		out.Note = fmt.Sprintf("the drain of device %d waits for %s", id, rp.rewriteNote(view, id, left))
	case out.Note == "" && !slices.ContainsFunc(left, func(s state.Segment) bool { return !s.Unsealed() }):
		out.Note = fmt.Sprintf("the drain of device %d waits for open segments of %s: they move once their writers or a recovery have sealed them",
			id, names(view, volumesOn(view, []layout.DeviceID{id}, (*state.Segment).Unsealed)))
	}
}
