package space

import (
	"iter"
	"maps"
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/placement"
	"strake/meta/state"
	"strake/meta/state/tenant"
)

// Settled iterates over the volumes that have settings and are not removed.
func Settled(view *state.View) iter.Seq2[*state.Volume, Settings] {
	return func(yield func(*state.Volume, Settings) bool) {
		for key, settings := range VolumeSettings.All(view, "") {
			if v, ok := view.VolumeByName(settings.Tenant, settings.Name); ok && Key(&v) == key && !yield(&v, settings) {
				return
			}
		}
	}
}

// withParity returns what a volume stores when it is full.
func withParity(v *state.Volume) uint64 {
	return v.SizeBytes / uint64(v.Geometry.K) * uint64(v.Geometry.Shards())
}

// ReservedBy returns what a tenant's volumes with reserved space store when they are full.
func ReservedBy(view *state.View, name string) (bytes uint64) {
	for v, settings := range Settled(view) {
		if settings.Reserved && v.Tenant == name {
			bytes += withParity(v)
		}
	}
	return bytes
}

// CheckReservation refuses a reservation that the tier cannot guarantee, or that does not fit
// the tenant's quota. want is the volume as it would be; its ID is 0 if it does not exist yet.
// Error: NoSpace.
func (g *Governor) CheckReservation(view *state.View, want *state.Volume) error {
	var used, usedInTier uint64
	if was, ok := view.Volume(want.ID); ok {
		if used = g.live(view, &was); was.Tier == want.Tier {
			usedInTier = used
		}
	}
	return g.checkReservation(view, want, used, usedInTier)
}

// CheckGeometry refuses a geometry in which the data that a volume has would not fit. Error: NoSpace.
func (g *Governor) CheckGeometry(view *state.View, v *state.Volume, to layout.Geometry) error {
	var stored uint64 // with what snapshots hold
	add := func(one *state.Volume) { stored += less(one.StoredBytes, g.Garbage(one)) }
	view.EachVolume(func(branch *state.Volume) {
		if branch.FamilyID() == v.FamilyID() {
			add(branch)
		}
	})
	for _, data := range view.DataVolumes(v.ID) {
		add(data)
	}
	want := *v
	want.Geometry = to
	need := less(stored*uint64(to.Shards())*uint64(v.Geometry.K)/uint64(to.K)/uint64(v.Geometry.Shards()), stored)
	if need == 0 {
		return nil
	}
	if free := g.guaranteed(view, &want); need > free {
		return errs.New(errs.NoSpace, "", "its data needs %s more as %v, and the %v tier has %s free for such segments", layout.SizeText(need), to, v.Tier, layout.SizeText(free)).
			WithHint("delete data or add devices first; --overcommit starts anyway, and can fill the cell")
	}
	return g.checkQuota(view, v.Tenant, need, 0)
}

// CheckSnapshot refuses a snapshot of a volume with reserved space, if there would be no room to
// overwrite all of the volume afterwards. Error: NoSpace.
func (g *Governor) CheckSnapshot(view *state.View, v *state.Volume) error {
	if settings, _ := VolumeSettings.Get(view, Key(v)); !settings.Reserved {
		return nil
	}
	if err := g.checkReservation(view, v, 0, 0); err != nil {
		return &errs.Error{Kind: errs.NoSpace, Message: v.FullName() + " could not keep its reservation beside this snapshot", Cause: err,
			Hint: "free space, or end the reservation: strake volume set " + v.FullName() + " --reserve-space=false"}
	}
	return nil
}

func (g *Governor) checkReservation(view *state.View, want *state.Volume, used, usedInTier uint64) error {
	var inTier, ofTenant uint64 // what the other reservations have not used yet
	for v, settings := range Settled(view) {
		if !settings.Reserved || v.ID == want.ID {
			continue
		}
		if v.Tier == want.Tier {
			inTier += less(Reservation(v.SizeBytes, v.Geometry), g.live(view, v))
		}
		if v.Tenant == want.Tenant {
			ofTenant += less(withParity(v), g.live(view, v))
		}
	}
	if err := g.checkQuota(view, want.Tenant, less(withParity(want), used), ofTenant); err != nil {
		return err
	}
	need, free := less(Reservation(want.SizeBytes, want.Geometry), usedInTier), g.guaranteed(view, want)
	if need > less(free, inTier) {
		return errs.CannotReserve.Mark(errs.New(errs.NoSpace, "reserve space", "it needs %s more with parity and room for garbage collection; the %v tier has %s free for %v segments, and %s reserved for other volumes",
			layout.SizeText(need), want.Tier, layout.SizeText(free), want.Geometry, layout.SizeText(inTier)).
			WithHint("choose a smaller size, delete data, add devices, or end a reservation: strake volume set NAME --reserve-space=false"))
	}
	return nil
}

func (g *Governor) checkQuota(view *state.View, name string, need, others uint64) error {
	record, _ := tenant.Records.Get(view, name)
	if StoredLimit(record) == 0 {
		return nil
	}
	a := AccountOf(view, name, g.Garbage)
	if need <= less(StoredLimit(record), a.Total()+others) {
		return nil
	}
	err := errStored("reserve space", name, record, a)
	err.Message = "it needs " + layout.SizeText(need) + " more, other volumes have " + layout.SizeText(others) + " reserved and unused, " + err.Message
	return err
}

func (g *Governor) live(view *state.View, v *state.Volume) uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return uint64(max(g.needed(view, v), 0))
}

// guaranteed returns how much a volume's tier can still store in full-width segments, once all
// garbage is collected.
func (g *Governor) guaranteed(view *state.View, want *state.Volume) uint64 {
	g.mu.Lock()
	coming := uint64(max(g.survey(view).tiers[want.Tier].Pool.Coming, 0))
	g.mu.Unlock()
	view.EachVolume(func(v *state.Volume) {
		if v.Tier == want.Tier {
			coming += g.Garbage(v)
		}
	})
	servers := map[layout.ServerID]uint64{}
	for _, d := range placement.Of(view, g.alive.Present, g.alive.Usage).Devices {
		if d.Tier == want.Tier && d.Up && (d.State == state.DeviceUp || d.State == state.DeviceLimping) {
			servers[d.Server] += less(d.Free(), layout.ForData.Kept(d.Total))
		}
	}
	free := slices.Sorted(maps.Values(servers))
	for i := range free {
		free[i] += coming / uint64(len(free))
	}
	return placeable(free, want.Geometry.Shards())
}

// placeable returns how much fits on servers with so much free, in ascending order, if each
// segment puts equal shards on width of them. The largest servers may be of no full use.
func placeable(free []uint64, width int) uint64 {
	if len(free) < width {
		return 0
	}
	var sum uint64
	for _, bytes := range free {
		sum += bytes
	}
	most := sum
	for large := 1; large < width; large++ {
		sum -= free[len(free)-large]
		most = min(most, sum/uint64(width-large)*uint64(width))
	}
	return most
}

func less(a, b uint64) uint64 { return a - min(a, b) }
