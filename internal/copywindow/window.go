package copywindow

import (
	"runtime"

	"strake/internal/membudget"
)

// perCore pieces keep a core busy, since each spends most of its time waiting for the network.
const perCore = 4

// Reserve returns how many pieces of pieceBytes each may be in flight. The minimum number, least, is not
// charged to the budget. A copy keeps its memory until it calls release, so Reserve takes at most half of
// the free budget.
func Reserve(least int, pieceBytes int64) (pieces int, release func()) {
	return reserve(membudget.Process(), runtime.GOMAXPROCS(0), least, pieceBytes)
}

func reserve(budget *membudget.Budget, cores, least int, pieceBytes int64) (pieces int, release func()) {
	further := max(0, min(int64(perCore*cores-least), budget.Free()/2/pieceBytes))
	taken := budget.Take(further * pieceBytes)
	if !taken {
		further = 0
	}
	return least + int(further), func() { budget.Add(further * pieceBytes) }
}
