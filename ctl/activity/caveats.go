package activity

import (
	"fmt"
	"time"

	"strake/internal/layout"
)

// Caveats returns notes about the data that is missing from the metrics of a cell's objectives. The list
// must not be empty.
func Caveats(list []Attainment) (notes []string) {
	a := list[0] // the fields that are used here are the same in all entries
	if !a.ServerRestartedAt.IsZero() {
		notes = append(notes, fmt.Sprintf("a chunk server restarted %v ago; the servers' figures cover each server only since its start",
			max(0, time.Since(a.ServerRestartedAt)).Round(time.Second)))
	}
	c := a.Clients
	if a.Tenant != "" {
		notes = append(notes, fmt.Sprintf("these are the calls of tenant %s; only an administrator sees the servers' figures", a.Tenant))
	}
	if c.OldClients > 0 {
		notes = append(notes, fmt.Sprintf("the clients' figures leave out %s of a release before 0.5.0",
			layout.CountText(c.OldClients, "connected client", "connected clients")))
	}
	if c.Counted < time.Hour {
		figures := "the clients' figures"
		if len(list) > 1 {
			figures += " for the newest objective"
		}
		notes = append(notes, fmt.Sprintf("%s cover only the last %v; they start again with a new metadata leader, and both sides start again when the objective changes",
			figures, c.Counted.Round(time.Second)))
	}
	return notes
}
