package catalog

import (
	"iter"

	"strake/internal/layout"
)

// Usage is the total usage of one tenant's volumes.
type Usage struct {
	Volumes     uint64 // volumes that are not removed
	Bytes       uint64 // the sum of their sizes
	Removed     uint64 // volumes that undelete could bring back
	StoredBytes uint64 // in sealed segments, including parity, snapshots and removed volumes
	// ReservedBytes is the length of their unsealed segments, including parity.
	ReservedBytes uint64
}

// countUsage adds a volume to its tenant's usage (one = 1) or takes it away (one = -1, wrapping).
func (t *Tables) countUsage(v *Volume, one uint64) {
	u, _ := t.usage.Get(v.Tenant)
	u.StoredBytes += one * v.StoredBytes
	u.ReservedBytes += one * v.ReservedBytes
	switch {
	case v.IsData():
	case !v.Removed:
		u.Volumes += one
		u.Bytes += one * v.QuotaBytes()
	case !v.Purged:
		u.Removed += one
	}
	if u == (Usage{}) {
		t.usage.Delete(v.Tenant)
		return
	}
	t.usage.Set(v.Tenant, u)
}

// Usage returns what a tenant uses.
func (v *View) Usage(tenant string) Usage {
	u, _ := v.t.usage.Get(tenant)
	return u
}

// Usages returns the tenants that use anything, by name.
func (v *View) Usages() iter.Seq2[string, Usage] { return v.t.usage.Scan }

// NewestFirst returns the snapshots of one branch, including removed ones that are still in use.
// The caller must not change them.
func (v *View) NewestFirst(volume layout.VolumeID) iter.Seq[*Frozen] {
	return func(yield func(*Frozen) bool) {
		for id := range v.t.SnapshotTree.BySeq.Backward(volume) {
			if f, _ := v.t.Snapshots.Get(id); !yield(f) {
				return
			}
		}
	}
}

// Clones returns the branches whose origin is the snapshot. The caller must not change them.
func (v *View) Clones(id layout.SnapshotID) iter.Seq[*Volume] {
	return func(yield func(*Volume) bool) {
		v.t.Branches.Ascend(uint64(id), 0, func(branch uint64) bool {
			vol, _ := v.t.Volumes.Get(layout.VolumeID(branch))
			return yield(vol)
		})
	}
}

// OpenedBy reports whether a session of the tenant has the snapshot open.
func (v *View) OpenedBy(tenant string, id layout.SnapshotID) (open bool) {
	v.t.Pinned.Ascend(uint64(id), 0, func(session uint64) bool {
		s, _ := v.t.Sessions.Get(layout.SessionID(session))
		open = s.Tenant == tenant
		return !open
	})
	return open
}
