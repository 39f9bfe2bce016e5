package tenancy

import (
	"slices"

	"strake/internal/layout"
	"strake/meta/state"
)

// Rights is what a tenant may do with the segments of one volume.
type Rights struct {
	Write bool // the volume is the tenant's own
	// Upto is set for another tenant's volume: the newest of its snapshots that the tenant may read.
	Upto    *state.Frozen
	Classes []layout.Class // in which the tenant may do I/O; nil means all
}

// Access returns a tenant's rights to a volume; ok is false if it has none. An empty name is a
// caller that is not confined.
//
// A tenant may read another's snapshot if it is shared with the tenant, if the tenant still has it
// open, or if something that the tenant may read was cloned from it.
func Access(view *state.View, name string, id layout.VolumeID) (r Rights, ok bool) {
	v, ok := view.Volume(id)
	if !ok {
		return r, false
	}
	record, _ := state.Tenants.Get(view, name)
	r.Write, r.Classes = name == "" || v.Tenant == name, allowedClasses(view, record)
	if !r.Write {
		r.Upto = newestReadable(view, name, id)
	}
	return r, !record.Removed && (r.Write || r.Upto != nil)
}

// Covers reports whether the rights to a segment's volume include the segment.
func (r Rights) Covers(s *state.Segment) bool {
	return r.Write || r.Upto != nil && s.ID <= max(r.Upto.Last, r.Upto.LastCopy) && (s.Map || s.Unsealed() || s.Seal.First <= r.Upto.Seq)
}

func newestReadable(view *state.View, name string, volume layout.VolumeID) *state.Frozen {
	for f := range view.NewestFirst(volume) {
		if sharedWith(view, name, f) || view.OpenedBy(name, f.ID) {
			return f
		}
		for clone := range view.Clones(f.ID) {
			if clone.Tenant == name || newestReadable(view, name, clone.ID) != nil {
				return f
			}
		}
	}
	return nil
}

// allowedClasses returns the tenant's classes with its default first, or nil if it may use all.
// Background is always among them, because recovery and garbage collection run in it.
func allowedClasses(view *state.View, record state.Tenant) (list []layout.Class) {
	if len(record.Classes) == 0 {
		return nil
	}
	for _, name := range record.Classes {
		if class, err := view.ClassByName(name); err == nil {
			list = append(list, class.Number)
		}
	}
	if !slices.Contains(list, layout.ClassBackground) {
		list = append(list, layout.ClassBackground)
	}
	return list
}
