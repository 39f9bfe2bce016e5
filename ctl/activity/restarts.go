package activity

import (
	"context"
	"strings"
	"time"

	"strake/client"
)

// searchedEvents bounds the events that one call of Restarts.Mark reads.
const searchedEvents = 1000

// Restarts follows a cell's events for restarts of chunk servers, which keep their counts only in memory.
// The zero value is ready.
type Restarts struct {
	lastEvent uint64
	latest    time.Time
}

// Mark reads the events since its last call, and sets ServerRestartedAt in a list of objectives.
func (r *Restarts) Mark(ctx context.Context, cell *client.Cell, list []Attainment) error {
	events, err := cell.Events(ctx, r.lastEvent, searchedEvents)
	if err != nil {
		return err
	}
	for _, e := range events {
		r.lastEvent = e.ID
		if e.Name == "server-registered" && !strings.HasSuffix(e.Text, ", new") {
			r.latest = e.At
		}
	}
	if time.Since(r.latest) < time.Hour {
		for i := range list {
			list[i].ServerRestartedAt = r.latest
		}
	}
	return nil
}
