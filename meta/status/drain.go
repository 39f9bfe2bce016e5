package status

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/space/govern"
	"strake/meta/fleet"
	"strake/meta/placement/topology"
	"strake/meta/state"
)

// staysTooWide reports whether a segment has more shards than there are places (servers or devices) left,
// and no pending change of geometry will make it narrow enough.
func staysTooWide(view *state.View, seg *state.Segment, places int) bool {
	if seg.Geometry.Shards() <= places {
		return false
	}
	v, _ := view.Volume(seg.Volume)
	return v.Geometry.Shards() > places || !v.HasFormerGeometry(seg)
}

// Narrowed is a change of a volume's geometry.
type Narrowed struct {
	Volume state.Volume
	To     layout.Geometry
}

// Narrowing returns the changes that let devices be drained. They keep m. It returns Frozen or NoSpace if
// no such change would allow the drain.
func (rp *Reporter) Narrowing(view *state.View, ids []layout.DeviceID) (list []Narrowed, _ error) {
	left, byFamily := rp.without(view, ids), map[layout.VolumeID]state.Volume{}
	add := func(part *state.Volume) {
		v := headOf(view, part)
		byFamily[v.FamilyID()] = v
	}
	for _, id := range ids {
		for seg := range view.AllOnDevice(id, 0) {
			if view.Needed(seg) && staysTooWide(view, seg, left.places) {
				v, _ := view.Volume(seg.Volume)
				add(&v)
			}
		}
	}
	view.EachVolume(func(v *state.Volume) { // A new clone or an empty volume has no segment there.
		if v.Geometry.Shards() > left.places && int(v.Geometry.M) < left.places {
			add(v)
		}
	})
	var narrowed []state.Volume
	for _, family := range slices.Sorted(maps.Keys(byFamily)) {
		v := byFamily[family]
		k := min(int(v.Geometry.K), left.places-int(v.Geometry.M))
		if k < 1 {
			return nil, errs.New(errs.Frozen, "drain", "%s would be left to take shards, too few for the %d parity shards of volume %s", left.what(), v.Geometry.M, v.FullName()).
				WithHint("add servers first, or lower its redundancy with `strake volume set`")
		}
		list = append(list, Narrowed{v, layout.Geometry{K: uint8(k), M: v.Geometry.M}})
		v.Geometry.K = uint8(k)
		narrowed = append(narrowed, v)
	}
	return list, rp.checkDrainRoom(view, ids, narrowed)
}

// CheckDrainKeepsSurvival refuses a drain after which data would no longer survive the loss of a zone, a rack or a
// host, because too few servers or too little space would be left in the others. Error: Conflict.
func (rp *Reporter) CheckDrainKeepsSurvival(view *state.View, ids []layout.DeviceID) error {
	sh := shapeOf(rp.allUp(view), nil)
	for l := range topology.Server {
		for _, tier := range layout.Tiers {
			for _, g := range geometriesAtStake(view, tier, ids) {
				if sh.tree.Named(l) && sh.survives(l, tier, g, nil) && !sh.survives(l, tier, g, ids) {
					return errs.New(errs.Conflict, "drain", "%v volumes%s would no longer survive the loss of one %v, because %s",
						g, inTier(view, tier), l, sh.lack(l, tier, g, ids)).WithHint("first add a server to the same %v, or accept that with --yes", l)
				}
			}
		}
	}
	return nil
}

// lack says what a tier would lack, without some devices, to survive the loss of one domain of a level.
func (s *shape) lack(l topology.Level, tier layout.Tier, g layout.Geometry, without []layout.DeviceID) string {
	where := domainName(s.tree.Domains[l][s.tree.Of[l][s.index[without[0]]]])
	if s.room(l, tier, g.M, without...) < g.Shards() {
		return "too few servers would be left in " + where
	}
	return "too little space would be left in " + where
}

// geometriesAtStake returns the geometries of a tier's volumes, and those of their segments on some devices.
func geometriesAtStake(view *state.View, tier layout.Tier, ids []layout.DeviceID) []layout.Geometry {
	list := geometries(view, tier)
	for _, id := range ids {
		if d, _ := view.Device(id); d.Tier != tier {
			continue
		}
		for seg := range view.AllOnDevice(id, 0) {
			if !slices.Contains(list, seg.Geometry) && view.Needed(seg) {
				list = append(list, seg.Geometry)
			}
		}
	}
	return list
}

// survives reports whether a tier without some devices can hold its data such that segments of a geometry survive
// the loss of one domain of a level. With too few servers, the segments are narrower.
func (s *shape) survives(l topology.Level, tier layout.Tier, g layout.Geometry, without []layout.DeviceID) bool {
	spaces, servers := make([]topology.Space, len(s.devices)), map[layout.ServerID]bool{}
	var data uint64
	for i, d := range s.devices {
		if d.Tier != tier {
			continue
		}
		data += d.Used
		if d.State != state.DeviceDraining && !slices.Contains(without, d.ID) {
			spaces[i], servers[d.Server] = d.Space(), true
		}
	}
	g.K = govern.DataShards(g, len(servers))
	return s.tree.Holds(l, g, spaces, data)
}

// maintenanceNote says what a server's maintenance means for its rebuild, or returns "".
func (rp *Reporter) maintenanceNote(view *state.View, id layout.ServerID) string {
	w, in := fleet.MaintenanceOf(view, id, rp.Store.Runtime.Now())
	if !in {
		return ""
	}
	if !w.AtRisk && rp.Endangered() {
		return "it is in maintenance, but that no longer holds off its rebuild, because data has no redundancy"
	}
	return fmt.Sprintf("it is in maintenance, and no rebuild begins before %s", w.Until().Format(time.RFC3339))
}
