package session

import (
	"math"
	"time"

	"strake/internal/layout"
)

// departures counts the moves away from each server in the current minute. The zero value is empty.
//
// A wide writer uses most of a cell's servers, so one slow server makes most writers move. That is
// no overload, and the cell pays for it only once. In an overload every server is slow, so this
// applies only to the few that writers leave most often.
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

// paid reports whether the cell has already paid for leaving a server.
func (d *departures) paid(id layout.ServerID, servers int) bool {
	moves, rank := d.from[id], 0
	for _, others := range d.from {
		if others >= moves {
			rank++
		}
	}
	return moves > 0 && rank <= max(int(math.Round(cellMovesShare*float64(servers))), 1)
}
