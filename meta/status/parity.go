package status

import (
	"slices"

	"strake/internal/layout"
	"strake/meta/state"
)

// badParityRemedy is the advice for rows in which a deep scrub could not identify the corrupt block.
// Copying a volume reads only its data blocks, but the right content may survive only in the parity. The
// advice therefore names no command that removes anything.
const badParityRemedy = "either the data or its parity may be wrong, so keep the original until you have a verified copy;\n" +
	"compare its content with the source or a backup, and restore from there under a new name;\n" +
	"if an earlier release found this, a new deep scrub may repair it: strake scrub start --deep"

// disputed returns the segments of a volume and of its ancestors that are marked for bad parity.
func disputed(view *state.View, v *state.Volume) []layout.SegmentID {
	list := slices.Clone(v.BadParity)
	for origin := v.Origin; origin != 0; {
		snapshot, _ := view.SnapshotByID(origin)
		ancestor, _ := view.Volume(snapshot.Volume)
		list, origin = append(list, ancestor.BadParity...), ancestor.Origin
	}
	return list
}

// blockingDispute says that a change of geometry waits for disputed segments, or returns "".
func blockingDispute(view *state.View, branch *state.Volume) string {
	count := 0
	for _, id := range branch.BadParity {
		if s, ok := view.Segment(id); ok && view.Needed(&s) && branch.HasFormerGeometry(&s) {
			count++
		}
	}
	if count == 0 {
		return ""
	}
	return badParityText(count) + ", and a rewrite would discard that parity\n" + badParityRemedy
}

// checkParity reports wrong parity, with the volumes that it affects.
func (rp *Reporter) checkParity(view *state.View, c *conditions) {
	bad := view.BadParity()
	if all := bad.All(); len(all) > 0 {
		c.problem(kindBadParity, "%s%s\n%s", badParityText(len(all)), inVolumes(view, bad), badParityRemedy)
	}
}

func badParityText(segments int) string {
	return "a deep scrub found parity that disagrees with the data in " + layout.CountText(segments, "segment", "segments")
}

// damage adds wrong parity, and losses that only snapshots suffer, to an explanation.
func (e *explanation) damage(lost state.LostSegments) {
	if bad := e.view.BadParity().Of(e.v); len(bad) > 0 {
		e.addProblem(badParityRemedy, "%s", badParityText(len(bad)))
	}
	if list := lost.Snapshots(e.v); len(list) > 0 && len(lost.InHead(e.v)) == 0 {
		e.addProblem("see what could bring the data back: strake status", "its current content is intact, but data is unreadable in %s", listed("snapshot", list))
	}
}
