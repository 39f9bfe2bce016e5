package route

import (
	"math"
	"slices"
	"time"

	"strake/proto/peertree"
)

const (
	// Width is how many consecutive leaves an agent fetches at a time.
	Width = peertree.Width
	// AnswerWithin is how long a peer has to accept a request. One that takes longer is unresponsive.
	AnswerWithin = 2 * time.Second

	// firstStall is how long rank 1 waits for bytes. Each doubling of the rank adds stallStep.
	firstStall = 2 * time.Second
	stallStep  = time.Second
	// The delay before an agent turns to the cell is firstCellDelay, plus cellDelayStep for each rank, up to maxCellDelay.
	firstCellDelay = time.Second
	cellDelayStep  = 20 * time.Millisecond
	maxCellDelay   = 30 * time.Second
)

// Source is a peer or the cell.
type Source struct {
	// Address is the peer's, or empty for the cell.
	Address string
	// Wait is how long a peer that has answered may send nothing before the agent tries the next source.
	// For the cell it is the delay before the agent reads. One delay serves for all leaves, until a peer delivers again.
	Wait time.Duration
}

// IsCell reports whether the source is the cell.
func (s Source) IsCell() bool { return s.Address == "" }

// Sources returns the sources to try for a leaf, in order. The last is the cell, and no other is.
// leaf is the leaf's index among those that the tag has. The zero List gives the cell at once.
func Sources(leaf uint64, list peertree.List) []Source {
	rank := list.Self.Rank
	var sources []Source
	add := func(from int, wait time.Duration) {
		i := slices.IndexFunc(list.Upstream, func(m peertree.Member) bool { return m.Rank == from })
		if i >= 0 {
			sources = append(sources, Source{list.Upstream[i].Address, wait})
		}
	}
	suppliers := peertree.Suppliers(rank, leaf)
	for _, supplier := range suppliers {
		add(supplier, stall(rank))
	}
	if rank > 1 {
		// The predecessor may have lost the same suppliers. It gets the time to try them all and reach the cell.
		add(rank-1, stall(rank)+time.Duration(len(suppliers)+1)*AnswerWithin+cellDelay(rank))
	}
	if len(sources) == 0 {
		return []Source{{}}
	}
	return append(sources, Source{Wait: cellDelay(rank)})
}

// MayWait reports whether an agent may keep a caller waiting for a leaf that the agent does not have yet. If not, it
// serves the caller only what it has verified. A caller comes before its source only if its list is out of date, as after
// the source's restart.
func MayWait(self, caller peertree.Ticket) bool { return self < caller }

func stall(rank int) time.Duration {
	return firstStall + time.Duration(math.Log2(float64(rank))*float64(stallStep))
}

func cellDelay(rank int) time.Duration {
	return min(firstCellDelay+time.Duration(rank)*cellDelayStep, maxCellDelay)
}
