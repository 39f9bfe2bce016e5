package space

import (
	"fmt"
	"iter"
	"strings"

	"strake/internal/layout"
	"strake/meta/state"
)

// Account breaks down a tenant's stored bytes, including parity. It leaves out garbage, and
// segments that are being deleted.
type Account struct {
	Live        uint64
	Snapshots   uint64 // in addition to Live; includes removed snapshots on which clones or readers depend
	Removed     uint64 // volumes and checkpoints that can be undeleted
	Checkpoints uint64
}

// Total is what counts against the stored quota.
func (a Account) Total() uint64 { return a.Live + a.Snapshots + a.Removed + a.Checkpoints }

func (a Account) String() string {
	return fmt.Sprintf("%s in volumes, %s in snapshots, %s in removed volumes, %s in checkpoints",
		layout.SizeText(a.Live), layout.SizeText(a.Snapshots), layout.SizeText(a.Removed), layout.SizeText(a.Checkpoints))
}

// Garbage returns a volume's garbage, as [Governor.Garbage] does.
type Garbage func(*state.Volume) uint64

// AccountOf returns a tenant's account. It reads the segments of its volumes that have snapshots.
func AccountOf(view *state.View, name string, garbage Garbage) Account {
	return accounts(view, name, garbage, heldBySnapshots)[name]
}

// Accounts returns the accounts of all tenants without reading segments. Segments that are being deleted
// from a volume with snapshots therefore still count.
func Accounts(view *state.View, garbage Garbage) map[string]Account {
	return accounts(view, "", garbage, func(_ *state.View, v *state.Volume) uint64 { return outsideHead(v) })
}

func accounts(view *state.View, name string, garbage Garbage, heldOf func(*state.View, *state.Volume) uint64) map[string]Account {
	all, restored := map[string]Account{}, map[string]copies{}
	for v := range branches(view, name) {
		own, held := v.StoredBytes-outsideHead(v), uint64(0)
		snapshots := view.FrozenSeq(v.ID) != 0
		if snapshots && outsideHead(v) > 0 {
			held = heldOf(view, v)
		}
		a, total := all[v.Tenant], own+held
		if !v.Purged {
			total = less(total, garbage(v))
		}
		total = min(total, maxReferenced(view, v))
		if restored[v.Tenant] == nil {
			restored[v.Tenant] = copies{}
		}
		index, _ := view.Volume(v.FileSystem.Of)
		switch {
		case restored[v.Tenant].add(view, v) || v.Purged:
			a.Snapshots += total
		case v.Removed || index.Removed:
			a.Removed += total
		case strings.HasPrefix(v.Name, layout.CheckpointPrefix):
			a.Checkpoints += total
		case snapshots:
			live := min(total, less(own, v.Garbage()), withParity(v))
			a.Live, a.Snapshots = a.Live+live, a.Snapshots+total-live
		default:
			a.Live += total
		}
		all[v.Tenant] = a
	}
	for name, a := range all { // the order does not matter
		a.Snapshots = less(a.Snapshots, restored[name].uncharged(view, name))
		all[name] = a
	}
	return all
}

// maxReferenced returns the maximum number of bytes that a volume and its snapshots can refer to. The rest is
// garbage, even if no map checkpoint has counted it yet.
func maxReferenced(view *state.View, v *state.Volume) (bytes uint64) {
	if !v.Purged {
		bytes = withParity(v)
	}
	for f := range view.NewestFirst(v.ID) {
		if bytes >= v.StoredBytes {
			break
		}
		bytes += withParity(&state.Volume{SizeBytes: f.SizeBytes, Geometry: v.Geometry})
	}
	return bytes
}

// outsideHead returns what a branch stores in segments that no head refers to.
func outsideHead(v *state.Volume) uint64 {
	if v.Purged {
		return v.StoredBytes
	}
	return v.RetiredBytes
}

// heldBySnapshots returns the part of outsideHead that snapshots need.
func heldBySnapshots(view *state.View, v *state.Volume) (bytes uint64) {
	for s := range view.AllOfVolume(v.ID) {
		if sealed(s) && (v.Purged || s.Retired != 0) && view.Needed(s) {
			bytes += s.Seal.StoredBytes()
		}
	}
	return bytes
}

func sealed(s *state.Segment) bool { return s.State == state.Sealed || s.State == state.Finalized }

// branches iterates over a tenant's volumes, including removed and purged ones. An empty name selects all
// tenants.
func branches(view *state.View, name string) iter.Seq[*state.Volume] {
	return func(yield func(*state.Volume) bool) {
		for _, next := range []func(last *state.Volume) ([]state.Volume, bool){
			func(last *state.Volume) ([]state.Volume, bool) {
				if last.ID == 0 {
					return view.Volumes(name, "", state.MaxPage)
				}
				return view.Volumes(name, last.Tenant+"/"+last.Name, state.MaxPage)
			},
			func(last *state.Volume) ([]state.Volume, bool) {
				if last.ID == 0 {
					return view.RemovedVolumes(name, "", state.MaxPage)
				}
				return view.RemovedVolumes(name, last.RemovedKey(), state.MaxPage)
			},
			func(last *state.Volume) ([]state.Volume, bool) { return view.Purged(last.ID, state.MaxPage) },
		} {
			for last, more := new(state.Volume), true; more; {
				var page []state.Volume
				page, more = next(last)
				for i := range page {
					last = &page[i]
					wanted := name == "" || last.Tenant == name
					if wanted && !yield(last) {
						return
					}
				}
			}
		}
	}
}
