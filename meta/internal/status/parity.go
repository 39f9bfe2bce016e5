package status

import (
	"slices"
	"strings"

	"strake/internal/layout"
	"strake/meta/state"
)

// badParityRemedy is what to do about wrong parity. Its checksum is in sealed headers, so
// the right parity would be refused as corrupt.
const badParityRemedy = "the data is readable, but has less redundancy than it should and cannot be repaired in place;\n" +
	"stop the writer and copy each volume, and each of its snapshots that you need:\n" +
	"  1. strake volume export NAME FILE\n" +
	"  2. strake volume import NEW FILE --create\n" +
	"  3. strake volume rm NAME --now --yes"

// parityRemedy is badParityRemedy for volumes that may belong to file systems.
func parityRemedy(volumes ...state.Volume) string {
	const files = "copy the files of a file system into a new one, and then remove it: strake fs rm NAME --now --yes"
	ofFiles := func(v state.Volume) bool { return v.IsIndex() || v.IsData() }
	switch {
	case !slices.ContainsFunc(volumes, ofFiles):
		return badParityRemedy
	case len(slices.DeleteFunc(volumes, ofFiles)) > 0:
		return badParityRemedy + "\n" + files
	}
	effect, _, _ := strings.Cut(badParityRemedy, "\n")
	return effect + "\n" + files
}

// checkParity reports wrong parity, with the volumes that it affects.
func (rp *Reporter) checkParity(view *state.View, c *conditions) {
	bad := view.BadParity()
	if all := bad.All(); len(all) > 0 {
		c.problem(kindBadParity, "%s%s\n%s", badParityText(len(all)), inVolumes(view, bad), parityRemedy(bad.Volumes()...))
	}
}

func badParityText(segments int) string {
	return "a deep scrub found wrong parity in " + layout.CountText(segments, "segment", "segments")
}

// damage adds wrong parity, and losses that only snapshots suffer, to an explanation.
func (e *explanation) damage(lost state.LostSegments) {
	if bad := e.view.BadParity().Of(e.v); len(bad) > 0 {
		e.wrong(parityRemedy(*e.v), "%s", badParityText(len(bad)))
	}
	if list := lost.Snapshots(e.v); len(list) > 0 && len(lost.InHead(e.v)) == 0 {
		e.wrong("see what could bring the data back: strake status", "its current content is intact, but data is lost in %s", listed("snapshot", list))
	}
}
