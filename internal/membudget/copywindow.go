package membudget

import (
	"runtime"
)

// This file decides how many pieces a bulk copy, such as an archive or an import, has in flight.
// The number grows with the cores, and the memory for that comes from the process's budget.

// piecesPerCore pieces keep a core busy, since each spends most of its time waiting for the network.
const piecesPerCore = 4

// ReserveCopyWindow returns how many pieces of pieceBytes each may be in flight. The minimum number, least, is not
// charged to the budget. A copy keeps its memory until it calls release, so ReserveCopyWindow takes at most half of
// the free budget.
func ReserveCopyWindow(least int, pieceBytes int64) (pieces int, release func()) {
	return reserveCopyWindow(Process(), runtime.GOMAXPROCS(0), least, pieceBytes)
}

func reserveCopyWindow(budget *Budget, cores, least int, pieceBytes int64) (pieces int, release func()) {
	further := max(0, min(int64(piecesPerCore*cores-least), budget.Free()/2/pieceBytes))
	taken := budget.Take(further * pieceBytes)
	if !taken {
		further = 0
	}
	return least + int(further), func() { budget.Add(further * pieceBytes) }
}
