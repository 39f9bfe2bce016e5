package space

import (
	"fmt"
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/space/fit"
	"strake/internal/space/govern"
	"strake/meta/state"
)

// CheckGeometry refuses a geometry in which the data that a volume has would not fit. Error: NoSpace.
func (g *Governor) CheckGeometry(view *state.View, v *state.Volume, to layout.Geometry) error {
	grows := Grows(v.Geometry, to)
	if !grows && to.Shards() <= v.Geometry.Shards() { // the rewritten data fits on the devices that hold it now
		return nil
	}
	want := *v
	want.Geometry = to
	f := g.forecast(view, change{volumes: []state.Volume{want}, waits: !grows})
	if f.storedBy(v) == 0 {
		return nil
	}
	if err := f.checkRewrite(&want, grows); err != nil {
		return err.WithHint("delete data or add devices first; --overcommit starts anyway, and can fill the cell")
	}
	return f.checkGrowth([]state.Volume{want})
}

// CheckMove refuses a tier in which the data that a volume has would not fit. Error: NoSpace.
func (g *Governor) CheckMove(view *state.View, v *state.Volume, to layout.Tier) error {
	want := *v
	want.Tier = to
	f := g.forecast(view, change{volumes: []state.Volume{want}, waits: true})
	if f.storedBy(v) == 0 {
		return nil
	}
	if err := f.checkRewrite(&want, false); err != nil {
		return err.WithHint("delete data or add devices first; --overcommit starts anyway, and the move pauses while the tier is full")
	}
	return nil
}

// CheckDrain refuses to remove devices if their shards would find no room, or if a promise could no longer
// be kept. A promise is space that is committed to a reservation, or to data that is being rewritten.
// narrowed are the volumes that get another geometry with the drain. Error: NoSpace.
func (g *Governor) CheckDrain(view *state.View, ids []layout.DeviceID, narrowed []state.Volume) error {
	f := g.forecast(view, change{volumes: narrowed, leaving: ids})
	if f.unplaceable > 0 {
		return errs.New(errs.NoSpace, "", "the servers that could take the shards have no room for %s of them", layout.SizeText(f.unplaceable)).
			WithHint("add devices first, or delete data")
	}
	for i := range narrowed {
		if f.storedBy(&narrowed[i]) == 0 {
			continue
		}
		if err := f.checkRewrite(&narrowed[i], true); err != nil {
			err.Op = "narrow " + narrowed[i].FullName()
			return err.WithHint("add devices first, or delete data")
		}
	}
	for _, tier := range layout.Tiers {
		if cell := f.tier(tier, 0); !cell.Fits() && g.worsensShortage(view, ids, tier, cell.Lacking()) {
			return errs.New(errs.NoSpace, "", "the rest of the %v tier could not hold the %s that are reserved for volumes or being rewritten", tier, layout.SizeText(promised(cell))).
				WithHint("add devices first, delete data, or end a reservation: strake volume set NAME --reserve-space=false")
		}
	}
	return f.checkGrowth(narrowed)
}

// worsensShortage reports whether a drain is the reason that a tier's promises would lack the given number of bytes. In
// a full cell they often lack a little already, so a larger shortfall also counts. However, an existing
// shortfall does not prevent draining a failing device.
func (g *Governor) worsensShortage(view *state.View, ids []layout.DeviceID, tier layout.Tier, lacking uint64) bool {
	now := g.forecast(view, change{})
	healthy := slices.ContainsFunc(ids, func(id layout.DeviceID) bool {
		d := deviceIn(now.cluster, id)
		return d != nil && d.Up && d.State == state.DeviceUp
	})
	before := now.tier(tier, 0).Lacking()
	return before == 0 || healthy && lacking > before
}

// Shortage says what prevents a volume's change of geometry or tier from finishing, or returns "".
func (g *Governor) Shortage(view *state.View, v *state.Volume) string {
	f := g.forecast(view, change{})
	if servers := TierOf(f.cluster, v.Tier).Servers(); servers < v.Geometry.Shards() {
		return fmt.Sprintf("%v needs %d servers, and %d of the %v tier take shards\nstart the servers that are down, or add some", v.Geometry, v.Geometry.Shards(), servers, v.Tier)
	}
	if err := f.checkRewrite(v, f.growthOf(v) > 0); err != nil && !f.mayFinish(v.Tier, govern.LastRound) {
		return err.Message + "\ndelete data or add devices"
	}
	if err := f.checkGrowth([]state.Volume{*v}); err != nil {
		return fmt.Sprintf("%v\n%s", err, errs.HintOf(err))
	}
	return ""
}

// Grows reports whether data takes more space in one geometry than in another.
func Grows(from, to layout.Geometry) bool { return to.Shards()*int(from.K) > from.Shards()*int(to.K) }

// checkRewrite refuses if the data that moves does not fit in the tier of v, in addition to the
// reservations. If the rewrite makes the data larger, the headroom must also stay free.
func (f *forecast) checkRewrite(v *state.Volume, grows bool) *errs.Error {
	cell := f.tier(v.Tier, 0)
	var headroom uint64
	if grows {
		headroom = cell.Headroom()
	}
	if cell.Servers() >= v.Geometry.Shards() && cell.Fits(fit.Load{Geometry: v.Geometry, Bytes: headroom}) {
		return nil
	}
	need := uint64(int64(f.storedBy(v)) + f.growthOf(v))
	others := less(promised(cell), need)
	cell.Promised = []fit.Load{{Geometry: v.Geometry, Bytes: others}}
	return errs.New(errs.NoSpace, "", "its data needs %s as %v, with room for garbage collection; %s", layout.SizeText(need+headroom), v.Geometry, roomText(cell, v.Tier, fit.Load{Geometry: v.Geometry, Bytes: need + headroom}))
}

// checkGrowth refuses if the new geometries of some volumes take their tenants past their stored limits.
func (f *forecast) checkGrowth(volumes []state.Volume) error {
	growth := map[string]int64{}
	for i := range volumes {
		v := &volumes[i]
		growth[v.Tenant] += f.growthOf(v)
		if growth[v.Tenant] <= 0 {
			continue
		}
		if err := f.g.checkQuota(f.view, v.Tenant, uint64(growth[v.Tenant]), f.g.unusedOfTenant(f.view, v)); err != nil {
			return err
		}
	}
	return nil
}

// Parts returns a volume with its former branches, and with its data volumes if it is a file system.
func Parts(view *state.View, v *state.Volume) []*state.Volume {
	parts := slices.Concat([]*state.Volume{v}, view.DataVolumes(v.ID))
	for _, id := range view.FormerIDs(v) {
		if branch, ok := view.Volume(id); ok {
			parts = append(parts, &branch)
		}
	}
	return parts
}

// storedBy returns what the parts of a volume store now, without garbage.
func (f *forecast) storedBy(v *state.Volume) (bytes uint64) {
	for _, part := range Parts(f.view, v) {
		bytes += less(part.StoredBytes, f.g.freeable(f.view, part))
	}
	return bytes
}

// growthOf returns by how much the result of storedBy changes with the new geometry.
func (f *forecast) growthOf(v *state.Volume) (bytes int64) {
	for _, part := range Parts(f.view, v) {
		live := less(part.StoredBytes, f.g.freeable(f.view, part))
		bytes += int64(f.rewritten(part.ID, live)) - int64(live)
	}
	return bytes
}

func promised(cell fit.Cell) (bytes uint64) {
	for _, p := range cell.Promised {
		bytes += p.Bytes
	}
	return bytes
}

// roomText says why a tier cannot promise a load: its room for that geometry, and how much of that room is
// already promised.
func roomText(cell fit.Cell, tier layout.Tier, need fit.Load) string {
	g := need.Geometry
	if servers := cell.Servers(); servers < g.Shards() {
		return fmt.Sprintf("the %v tier has no room for %v segments, because only %d of its servers take shards", tier, g, servers)
	}
	others := promised(cell)
	cell.Promised = nil
	free := uint64(cell.Room(g))
	text := fmt.Sprintf("the %v tier has %s free for %v segments", tier, layout.SizeText(free), g)
	if others >= layout.BlockSize*uint64(g.Shards()) { // anything smaller is a rounding error
		text += fmt.Sprintf(", and %s reserved for other volumes", layout.SizeText(others))
	}
	if need.Bytes+others <= free {
		text += "; that is not enough, because a promise needs a margin of up to a quarter for the choices of placement"
	}
	return text
}
