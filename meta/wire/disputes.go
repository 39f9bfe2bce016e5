package wire

import (
	"slices"

	"strake/internal/version"
	"strake/meta/state"
)

// canBeSettled reports whether a segment is marked for bad parity, in a cell that can remove the mark.
func canBeSettled(view *state.View, s *state.Segment) bool {
	v, _ := view.Volume(s.Volume)
	return slices.Contains(v.BadParity, s.ID) && version.Level(view.Version()) >= version.BlockHashes
}
