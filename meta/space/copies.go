package space

import (
	"fmt"
	"strings"

	"strake/internal/layout"
	"strake/meta/state"
)

// RestoreTarget returns the existing volume into which a scratch volume restores a snapshot. The scratch
// volume's name contains the first 40 characters of the target's name.
func RestoreTarget(view *state.View, name, scratch string) (state.Volume, bool) {
	if !layout.IsScratchVolume(scratch) {
		return state.Volume{}, false
	}
	target := strings.TrimPrefix(scratch, layout.ScratchPrefix)
	target = target[:max(strings.LastIndex(target, "."), 0)]
	if v, ok := view.VolumeByName(name, target); ok {
		return v, true
	}
	if next, _ := view.Volumes(name, name+"/"+target, 1); len(next) > 0 && fmt.Sprintf("%.40s", next[0].Name) == target {
		return next[0], true
	}
	return state.Volume{}, false
}

// copies adds up a tenant's staged and restored snapshots, which come from archives, by the ID of their
// volume. Each is a full copy, though it may have shared all its blocks before it was archived. So among a
// volume and its copies, only the largest is charged. The uncharged bytes are capped at the tenant's stored
// limit.
type copies map[layout.VolumeID]struct{ sum, largest uint64 }

// add counts a branch, and reports whether it is such a copy or is becoming one.
func (c copies) add(view *state.View, v *state.Volume) bool {
	var head state.Volume
	var ok bool
	if !v.Removed {
		head, ok = RestoreTarget(view, v.Tenant, v.Name)
	} else if v.Purged && v.FamilyID() != v.ID && v.Origin == 0 && v.Flat == 0 && view.FrozenSeq(v.ID) != 0 {
		head, ok = view.VolumeByName(v.Tenant, v.Name)
	}
	if !ok {
		return false
	}
	of, seen := c[head.ID]
	if !seen {
		of.sum, of.largest = head.StoredBytes, head.StoredBytes
	}
	bytes := v.StoredBytes + v.ReservedBytes
	of.sum, of.largest = of.sum+bytes, max(of.largest, bytes)
	c[head.ID] = of
	return true
}

// uncharged returns how much of the copies a tenant is not charged for.
func (c copies) uncharged(view *state.View, name string) (bytes uint64) {
	for _, of := range c { // the order does not matter
		bytes += of.sum - of.largest
	}
	record, _ := state.Tenants.Get(view, name)
	return min(bytes, StoredLimit(record))
}
