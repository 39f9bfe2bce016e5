package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"strake/internal/layout"
	"strake/meta/space"
	"strake/meta/state"
)

// waitsFor says why a volume's change of geometry or tier does not proceed, with advice on a second
// line. It returns "" if there is no such change, or nothing holds it up. offTier is view.BytesOffTier.
func (rp *Reporter) waitsFor(view *state.View, v *state.Volume, offTier uint64) string {
	if former, _ := view.Reshaping(v); former == 0 && offTier == 0 {
		return ""
	}
	for _, part := range space.Parts(view, v) {
		if part.FormerSegments == 0 {
			continue
		}
		if why := cmp.Or(blockingDispute(view, part), blockingSnapshot(view, part)); why != "" {
			return why
		}
	}
	return rp.Space.Shortage(view, v)
}

// blockingSnapshot says which snapshot holds segments of a former geometry and cannot be rewritten.
func blockingSnapshot(view *state.View, branch *state.Volume) string {
	for f := range view.NewestFirst(branch.ID) {
		if _, movable := view.Dependents(f); movable {
			continue
		}
		for s := range view.AllOfVolume(branch.ID) {
			if branch.HasFormerGeometry(s) && f.Needs(s) {
				return userOf(view, f)
			}
		}
	}
	return ""
}

// userOf says what depends on the map of a snapshot that is not movable: a reader of it, or one of its clones.
func userOf(view *state.View, f *state.Frozen) string {
	branch, _ := view.Volume(f.Volume)
	name := branch.FullName() + "@" + f.Name
	if readers := readersOf(view, f, branch.Tenant); len(readers) > 0 {
		return fmt.Sprintf("%s is open by %s\nclose it there; it can be opened again once it is rewritten", name, listed("reader", readers))
	}
	for clone := range view.Clones(f.ID) {
		if clone.Tenant != branch.Tenant {
			return fmt.Sprintf("%s has a clone in another tenant\nthat tenant must flatten or remove it", name)
		}
		for own := range view.NewestFirst(clone.ID) {
			if _, movable := view.Dependents(own); !movable {
				return userOf(view, own)
			}
		}
		if clone.Behind {
			return behind(view, clone, f, name)
		}
	}
	return fmt.Sprintf("too many clones and their snapshots depend on %s\nflatten or remove some", name)
}

// behind says that a branch has not caught up with a rewrite of its origin, which has the given name. It
// returns "" for a volume that was rolled back to the origin and has no writer, because a chunk server
// catches that volume up as a step of the volume's own change.
func behind(view *state.View, branch *state.Volume, origin *state.Frozen, name string) string {
	writer, open := view.Session(branch.Holder)
	open = open && !writer.Janitor
	switch rolledBack := branch.FamilyID() == origin.Family; {
	case rolledBack && open:
		return fmt.Sprintf("its writer, %s, has not caught up with the rewrite of %s, to which it was rolled back\nif that lasts, close the volume there", writer.Owner, name)
	case rolledBack:
		return ""
	case open:
		return fmt.Sprintf("clone %s of %s has not caught up with an earlier rewrite, and is open by %s\nif that lasts, close the clone there", branch.FullName(), name, writer.Owner)
	}
	return fmt.Sprintf("clone %s of %s has not caught up with an earlier rewrite\nif that lasts: strake explain volume %[1]s", branch.FullName(), name)
}

// readersOf names the sessions that have a snapshot of a tenant open.
func readersOf(view *state.View, f *state.Frozen, tenant string) (owners []string) {
	for _, s := range view.Sessions() {
		if slices.Contains(s.Pins, f.ID) {
			owners = append(owners, ownerFor(tenant, s.Tenant, s.Owner))
		}
	}
	return owners
}

// ownerFor returns the owner of a session as a tenant may see it.
func ownerFor(tenant, sessionTenant, owner string) string {
	if sessionTenant != "" && sessionTenant != tenant {
		return "(another tenant)"
	}
	return owner
}

// explainChange adds a change of geometry or tier that is not finished.
func (rp *Reporter) explainChange(e *explanation) {
	offTier := e.view.BytesOffTier(e.v)
	var left string
	if segments, bytes := e.view.Reshaping(e.v); segments > 0 {
		left = fmt.Sprintf("the change to %v, with %s left to rewrite,", e.v.Geometry, layout.SizeText(bytes))
	} else if offTier > 0 {
		left = fmt.Sprintf("the move to the %v tier, with %s left,", e.v.Tier, layout.SizeText(offTier))
	} else {
		return
	}
	why, hint, _ := strings.Cut(rp.waitsFor(e.view, e.v, offTier), "\n")
	if why == "" {
		e.addHealthy("%s is in progress", left)
		return
	}
	e.addWarning(hint, "%s cannot finish: %s", left, why)
}

// awaitRewrite reports whether only a change of geometry will take some segments off their device.
func awaitRewrite(view *state.View, left []state.Segment) bool {
	return len(left) > 0 && !slices.ContainsFunc(left, func(s state.Segment) bool { return !hasFormerGeometry(view, &s) })
}

// rewriteNote names the rewrite that the segments on a device wait for, and says what holds it up.
func (rp *Reporter) rewriteNote(view *state.View, id layout.DeviceID, left []state.Segment) string {
	note := "the new geometry of " + names(view, volumesOn(view, []layout.DeviceID{id}, func(s *state.Segment) bool { return hasFormerGeometry(view, s) }))
	v, _ := view.Volume(left[0].Volume) // the rest may have other reasons, which show once this one is gone
	head := headOf(view, &v)
	if why := rp.waitsFor(view, &head, 0); why != "" {
		return fmt.Sprintf("%s; the rewrite of %s cannot finish: %s", note, head.FullName(), strings.Replace(why, "\n", "; ", 1))
	}
	return note
}

func hasFormerGeometry(view *state.View, s *state.Segment) bool {
	v, _ := view.Volume(s.Volume)
	return v.HasFormerGeometry(s)
}

// headOf returns the volume that users know a branch or a data volume by. The result may be a removed volume.
func headOf(view *state.View, part *state.Volume) state.Volume {
	v := *part
	if index, ok := view.Volume(v.FileSystem.Of); ok {
		v = index
	}
	if head, ok := view.VolumeByName(v.Tenant, v.Name); ok && head.FamilyID() == v.FamilyID() {
		return head
	}
	return v
}
