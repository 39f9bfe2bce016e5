package fleet

import (
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/meta/state/table"
)

// This file stores whether an operator has paused the moves that spread segments over zones and racks, and the
// automatic rebalances. Package reconcile plans the moves.

// rackMoveSettings has one row while the moves are paused, and none otherwise.
const rackMoveSettings table.Table[rackMoveSetting] = "rack-moves"

// rackMovesRow is the key of that row.
const rackMovesRow = "cell"

type rackMoveSetting struct {
	Paused bool `cbor:"1,keyasint,omitempty" since:"10"`
}

// RackMovesPaused reports whether the moves are paused.
func RackMovesPaused(view *state.View) bool {
	s, _ := rackMoveSettings.Get(view, rackMovesRow)
	return s.Paused
}

// SetRackMovesPaused pauses or resumes the moves.
func SetRackMovesPaused(tx *consensus.Tx, paused bool) {
	if paused {
		rackMoveSettings.Put(tx, rackMovesRow, rackMoveSetting{Paused: true})
	} else {
		rackMoveSettings.Delete(tx, rackMovesRow)
	}
}
