package wire

import (
	"slices"

	"strake/internal/formatlevel"
	"strake/meta/state"
)

// canBeSettled reports whether a segment is marked for bad parity, in a cell that can remove the mark.
func canBeSettled(view *state.View, s *state.Segment) bool {
	v, _ := view.Volume(s.Volume)
	return slices.Contains(v.BadParity, s.ID) && formatlevel.Level(view.Version()) >= formatlevel.BlockHashes
}
