package mclock

import (
	"fmt"
	"testing"
)

// outcome is what a job got of its rate in three windows: under a steady skew, right after
// all of it moved to other devices, and in the next.
type outcome struct{ steady, moved, later float64 }

func contest(j job, by rule) outcome {
	c := newCell(j, by)
	steady := c.run(window)
	c.first = j.devices / 2
	return outcome{steady, c.run(window), c.run(window)}
}

func (o outcome) String() string {
	return fmt.Sprintf("%.2f / %.2f / %.2f", o.steady, o.moved, o.later)
}

// between fails unless each window has its least, and none more than most.
func (o outcome) between(t *testing.T, what string, least outcome, most float64) {
	t.Helper()
	if o.steady < least.steady || o.moved < least.moved || o.later < least.later || max(o.steady, o.moved, o.later) > most {
		t.Errorf("%s: %v, want from %v to %.2f", what, o, least, most)
	}
}

// TestDividingByDemandKeepsPromisesOverSkewedServers, beside dmClock: 90 % of a job's reads
// go to a tenth of the devices. The bars hold for a deep load, whatever its clients. They
// are missed right after the skew moved, and by a shallow load: there floors keep that from
// getting worse. With -v it prints the comparison that docs/internals/decisions.md cites.
func TestDividingByDemandKeepsPromisesOverSkewedServers(t *testing.T) {
	t.Log("| devices | reads | clients (idle) | reservation | limit | dmClock, one tag | a tag for each client |")
	for _, j := range []job{
		{devices: 10, depth: 256, clients: 1},
		{devices: 10, depth: 256, clients: 16},
		{devices: 10, depth: 256, clients: 16, idle: 8},
		{devices: 40, depth: 1024, clients: 1},
		{devices: 40, depth: 1024, clients: 64},
		{devices: 40, depth: 256, clients: 1},
		{devices: 10, depth: 16, clients: 1},
		{devices: 10, depth: 16, clients: 16},
	} {
		j.hot, j.quanta, j.rate = j.devices/10, 1, int64(j.devices)*5*mib
		limit := contest(j, newByDemand(t, j))
		j.reserved = true
		reservation := contest(j, newByDemand(t, j))
		shared, apart := contest(j, newDMClock(j, 1)), contest(j, newDMClock(j, j.clients))
		row := fmt.Sprintf("| %d | %d | %d (%d) |", j.devices, j.depth, j.clients, j.idle)
		t.Logf("%s %v | %v | %v | %v |", row, reservation, limit, shared, apart)

		least := func(bar float64) outcome {
			if j.depth < 25*j.devices {
				return outcome{0.9, 0.7, 0.9}
			}
			return outcome{bar, 0.85, bar}
		}
		reservation.between(t, row+" reservation", least(0.95), 1.05)
		limit.between(t, row+" limit", least(0.97), 1.03)
		if j.clients == 1 { // the paper's case: a reference that fails it is no opponent
			shared.between(t, row+" dmClock", outcome{0.99, 0.99, 0.99}, 1.01)
		}
	}
}
