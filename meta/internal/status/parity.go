package status

import (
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

// checkParity reports wrong parity, with the volumes that it affects.
func (rp *Reporter) checkParity(view *state.View, c *conditions) {
	bad := view.BadParity()
	if all := bad.All(); len(all) > 0 {
		c.problem(kindBadParity, "%s%s\n%s", badParityText(len(all)), inVolumes(bad), badParityRemedy)
	}
}

func badParityText(segments int) string {
	return "a deep scrub found wrong parity in " + layout.CountText(segments, "segment", "segments")
}

// damage adds wrong parity, and losses that only snapshots suffer, to an explanation.
func (e *explanation) damage(lost state.LostSegments) {
	if bad := e.view.BadParity().Of(e.v); len(bad) > 0 {
		e.wrong(badParityRemedy, "%s", badParityText(len(bad)))
	}
	if list := lost.Snapshots(e.v); len(list) > 0 && len(lost.InHead(e.v)) == 0 {
		e.wrong("see what could bring the data back: strake status", "its current content is intact, but data is lost in %s", listed("snapshot", list))
	}
}
