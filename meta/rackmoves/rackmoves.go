// Package rackmoves stores whether an operator has paused the moves that spread segments over zones and racks.
// Package reconcile plans the moves.
package rackmoves

import (
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/meta/state/table"
)

// settings has one row while the moves are paused, and none otherwise.
const settings table.Table[setting] = "rack-moves"

// row is the key of that row.
const row = "cell"

type setting struct {
	Paused bool `cbor:"1,keyasint,omitempty" since:"10"`
}

// Paused reports whether the moves are paused.
func Paused(view *state.View) bool {
	s, _ := settings.Get(view, row)
	return s.Paused
}

// SetPaused pauses or resumes the moves.
func SetPaused(tx *consensus.Tx, paused bool) {
	if paused {
		settings.Put(tx, row, setting{Paused: true})
	} else {
		settings.Delete(tx, row)
	}
}
