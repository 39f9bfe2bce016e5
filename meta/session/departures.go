package session

import (
	"math"
	"time"

	"strake/internal/layout"
)

// departures counts the writers' moves (failovers) away from each server in the current minute. The zero
// value is empty.
//
// A writer with several open segments uses most of a cell's servers, so one slow server makes most writers
// move. That is not an overload, so the cell's budget is charged for only one of those moves. In an
// overload every server is slow, so this discount applies only to the few servers that writers leave most
// often.
type departures struct {
	since time.Duration
	from  map[layout.ServerID]int
}

// advance starts a new count after a minute.
func (d *departures) advance(now time.Duration) {
	if d.from == nil || now-d.since >= time.Minute {
		d.since, d.from = now, map[layout.ServerID]int{}
	}
}

// alreadyCharged reports whether the cell's budget has been charged for a move away from a server.
func (d *departures) alreadyCharged(id layout.ServerID, servers int) bool {
	moves, rank := d.from[id], 0
	for _, others := range d.from {
		if others >= moves {
			rank++
		}
	}
	return moves > 0 && rank <= max(int(math.Round(cellMovesShare*float64(servers))), 1)
}
