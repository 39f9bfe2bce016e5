package space

import (
	"iter"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/space/fit"
	"strake/meta/state"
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
// the tenant's quota. want is the volume as it would be. Error: NoSpace.
func (g *Governor) CheckReservation(view *state.View, want *state.Volume) error {
	var used uint64
	if was, ok := view.Volume(want.ID); ok {
		used = g.live(view, &was)
	}
	return g.checkReservation(view, want, used)
}

// CheckSnapshot refuses a snapshot of a volume with reserved space, if there would be no room to
// overwrite all of the volume afterwards. Error: NoSpace.
func (g *Governor) CheckSnapshot(view *state.View, v *state.Volume) error {
	if settings, _ := VolumeSettings.Get(view, Key(v)); !settings.Reserved {
		return nil
	}
	if err := g.checkReservation(view, v, 0); err != nil {
		return &errs.Error{Kind: errs.NoSpace, Message: v.FullName() + " could not keep its reservation beside this snapshot", Cause: err,
			Hint: "free space, or end the reservation: strake volume set " + v.FullName() + " --reserve-space=false"}
	}
	return nil
}

// checkReservation is CheckReservation for a volume that already uses the given number of bytes of its reservation.
func (g *Governor) checkReservation(view *state.View, want *state.Volume, used uint64) error {
	if err := g.checkQuota(view, want.Tenant, less(withParity(want), used), g.unusedOfTenant(view, want)); err != nil {
		return err
	}
	f := g.forecast(view, change{volumes: []state.Volume{*want}})
	tier := f.tier(want.Tier, want.ID)
	need := fit.Load{Geometry: want.Geometry, Bytes: less(Reservation(want.SizeBytes, want.Geometry), f.rewritten(want.ID, used))}
	if need.Bytes == 0 || tier.Fits(need) {
		return nil
	}
	hint := "choose a smaller size, delete data, add devices, or keep the volume thin with --reserve-space=false"
	if hasReservations(view, want.Tier) {
		hint = "choose a smaller size, delete data, add devices, or end a reservation: strake volume set NAME --reserve-space=false"
	}
	return errs.CannotReserve.Mark(errs.New(errs.NoSpace, "reserve space", "it needs %s more with parity and room for garbage collection; %s",
		layout.SizeText(need.Bytes), roomText(tier, want.Tier, need)).WithHint("%s", hint))
}

// hasReservations reports whether a volume in a tier has reserved space.
func hasReservations(view *state.View, tier layout.Tier) bool {
	for v, settings := range Settled(view) {
		if settings.Reserved && v.Tier == tier {
			return true
		}
	}
	return false
}

// unusedOfTenant returns what the reservations of a volume's tenant have not used yet, without the volume's own.
func (g *Governor) unusedOfTenant(view *state.View, of *state.Volume) (bytes uint64) {
	for v, settings := range Settled(view) {
		if settings.Reserved && v.ID != of.ID && v.Tenant == of.Tenant {
			bytes += less(withParity(v), g.live(view, v))
		}
	}
	return bytes
}

func (g *Governor) checkQuota(view *state.View, name string, need, others uint64) error {
	record, _ := state.Tenants.Get(view, name)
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

// pendingFree returns the bytes of a tier that are about to be freed.
func (g *Governor) pendingFree(view *state.View, tier layout.Tier) uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return uint64(max(g.usageSummary(view).tiers[tier].Pool.Coming, 0))
}

func less(a, b uint64) uint64 { return a - min(a, b) }
