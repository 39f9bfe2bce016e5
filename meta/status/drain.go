package status

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/fleet"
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
