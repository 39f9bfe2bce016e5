package status

import (
	"slices"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/placement"
	"strake/meta/placement/topology"
	"strake/meta/repair/reconcile"
	"strake/meta/space"
	"strake/meta/state"
	"strake/meta/wire"
)

// longBlocked is how long a writer must be blocked before status reports it as a problem.
const longBlocked = 10 * time.Second

// Warnings lists the problems and warnings that affect a volume, to show when it is created or changed.
func (rp *Reporter) Warnings(id layout.VolumeID) []string {
	view, c := rp.Store.View(), &conditions{}
	o := rp.overview(view)
	if v, ok := view.Volume(id); ok {
		rp.checkHostsOf(view, o, &v, c)
		rp.checkRoom(view, o, v.Tier, []layout.Geometry{v.Geometry}, c)
		rp.checkBesideReservations(view, &v, c)
	}
	return summarize(slices.Concat(c.problems, o.placement.problems, c.warnings, o.placement.warnings))
}

// checkRejections reports rejected servers, and device directories that a server does not use.
func (rp *Reporter) checkRejections(view *state.View, c *conditions) {
	for _, r := range rp.Rejections.Recent(time.Now()) {
		c.problem(kindServerRejected, "the chunk server at %s is being rejected: %s%s", r.Address, r.Why, nextLine(r.Hint))
	}
	for _, srv := range view.Servers() {
		if !rp.Alive.Up(srv.ID) {
			continue
		}
		for _, d := range rp.Rejections.UnusedDevices(srv.ID) {
			c.problem(kindDeviceUnused, "chunk server %d at %s runs without %s: %s%s", srv.ID, srv.DataAddress, wire.Bounded(d.GetPath()), wire.Bounded(d.GetReason()), nextLine(wire.Bounded(d.GetHint())))
		}
	}
}

// nextLine puts a hint, if there is one, on a line of its own.
func nextLine(hint string) string {
	if hint == "" {
		return ""
	}
	return "\n" + hint
}

// checkRefusals reports the devices that are up and get no new shards.
func (rp *Reporter) checkRefusals(view *state.View, c *conditions) {
	reported := map[layout.ServerID]bool{}
	for d := range view.AllDevices() {
		switch why, wholeServer := rp.Prober.Refusing(&d); {
		case why == "" || reported[d.Server]:
		case wholeServer:
			srv, _ := view.Server(d.Server)
			reported[srv.ID] = true
			c.problem(kindServerUnreachable, "chunk server %d gets no new shards: the metadata leader cannot reach its control address %s: %s\n"+
				"check its --advertise-control, DNS and the firewall", srv.ID, srv.ControlAddress, why)
		default:
			c.problem(kindDeviceRefusing, "device %d of server %d refuses new shards: %s\n"+
				"check %s on that server: permissions, mount options, free inodes, quota, open-file limit", d.ID, d.Server, why, d.Path)
		}
	}
}

// checkBlocked reports volumes whose writes have been waiting for a long time, or are slowed.
func (rp *Reporter) checkBlocked(view *state.View, c *conditions) {
	now := time.Now()
	view.EachVolume(func(v *state.Volume) {
		if v.Holder == 0 {
			return
		}
		c.about(v.Tenant, func() {
			if w, ok := rp.Blocked.Of(v.ID, now); ok && w.Wait >= longBlocked {
				c.problem(kindWritesBlocked, "writes to %s have been blocked %s", wire.Subject(view, v), w.Text(view))
			}
			rp.checkSlowed(view, v, c)
		})
	})
}

// checkSlowed reports a volume whose writes are refused, or slowed to the pace of garbage collection.
// A tenant that has reached its quota causes only a warning.
func (rp *Reporter) checkSlowed(view *state.View, v *state.Volume, c *conditions) {
	const refused = "writes to %s get no space: %v\n%s"
	if byQuota, err := rp.Space.Refusal(view, v); byQuota {
		c.warning(kindWritesSlowed, refused, wire.Subject(view, v), err, errs.HintOf(err))
	} else if err != nil {
		c.problem(kindNoSpace, refused, wire.Subject(view, v), err, errs.HintOf(err))
	} else if text, hint := rp.Space.Slowdown(view, v); text != "" {
		c.warning(kindWritesSlowed, "%s\n%s", text, hint)
	}
}

// checkEmergencies reports the volumes that may use the emergency reserve.
func (rp *Reporter) checkEmergencies(view *state.View, c *conditions) {
	for v, left := range space.Emergencies(view, rp.Store.Runtime.Now()) {
		c.warning(kindEmergencyReserve, "volume %s may use the emergency reserve for another %s\n"+
			"delete files and run fstrim, then end it: strake volume set %[1]s --emergency-reserve 0", v.FullName(), layout.DurationText(left))
	}
}

// checkCrowded reports shards that share a host with another shard of their segment.
func (rp *Reporter) checkCrowded(view *state.View, c *conditions) {
	var n int
	rp.Planner.With(func(p *reconcile.Planner, _ time.Duration) { n = p.Crowded() })
	if n > 0 {
		c.warning(kindSharedHost, "%s on the same host as another shard of the same segment, so losing that host would lose both\n%s",
			layout.CountText(n, "shard is", "shards are"), rp.movesText(view, topology.Host))
	}
}

// checkRoom names the geometries for which no new segment can be placed, even once garbage is collected.
func (rp *Reporter) checkRoom(view *state.View, o *overview, tier layout.Tier, geometries []layout.Geometry, c *conditions) {
	t, where := &o.tiers[tier], ""
	if tier != layout.Hot || o.tiered {
		where = " in the " + tier.String() + " tier"
	}
	room := t.room
	if slices.ContainsFunc(geometries, func(g layout.Geometry) bool { return room <= int(g.M) }) {
		collected := rp.Space.Collected(view, placement.Of(view, rp.Alive.Present, rp.Alive.Usage))
		room = placement.New(collected.In(tier)).Room(layout.ForData)
	}
	for _, g := range geometries {
		if need := int(g.M) + 1; room < need {
			c.problem(kindNoSpace, "no room for a new %v segment%s: %d of %s can take a shard, %d are needed; writes are refused unless garbage can be collected\n"+
				"start servers that are down, delete data or add devices", g, where, room, layout.CountText(t.servers, "server", "servers"), need)
		}
	}
}

// checkFill names the devices that are full or nearly full, and that garbage collection will not relieve.
func (rp *Reporter) checkFill(view *state.View, c *conditions) {
	cluster := placement.Of(view, rp.Alive.Present, rp.Alive.Usage)
	if !slices.ContainsFunc(cluster.Devices, nearlyFull) {
		return
	}
	for i, collected := range rp.Space.Collected(view, cluster).Devices {
		d := cluster.Devices[i]
		switch fill := percent(d.Total-d.Free(), d.Total); {
		case !nearlyFull(collected):
		case full(d):
			c.problem(kindDeviceFull, "device %d of server %d is %d %% full and takes no new data", d.ID, d.Server, fill)
		default:
			c.problem(kindDeviceFull, "device %d of server %d is %d %% full", d.ID, d.Server, fill)
		}
	}
}

func full(d placement.Device) bool {
	return d.Free() < layout.ForData.Kept(d.Total)+layout.FirstShardLength
}

// nearlyFull reports whether a device is up, and so full that it deserves an alarm.
func nearlyFull(d placement.Device) bool {
	return d.Up && d.State != state.DeviceDown && (full(d) || layout.Warn(d.Total-min(d.Total, d.Other), d.Used+d.Reserved))
}

func percent(part, of uint64) uint64 { return part * 100 / max(1, of) }

// geometries returns the distinct geometries of a tier's volumes.
func geometries(view *state.View, tier layout.Tier) (list []layout.Geometry) {
	view.EachVolume(func(v *state.Volume) {
		if v.Tier == tier && !slices.Contains(list, v.Geometry) {
			list = append(list, v.Geometry)
		}
	})
	return list
}
