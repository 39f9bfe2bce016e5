package mclock

import (
	"fmt"
	"testing"
)

// outcome is the fraction of its rate that a job received in three windows: under a steady skew, right after the
// hot spot moved to other devices, and in the window after that.
type outcome struct{ steady, moved, later float64 }

func simulate(j job, by policy) outcome {
	c := newCell(j, by)
	steady := c.run(window)
	c.first = j.devices / 2
	return outcome{steady, c.run(window), c.run(window)}
}

func (o outcome) String() string {
	return fmt.Sprintf("%.2f / %.2f / %.2f", o.steady, o.moved, o.later)
}

// between fails the test unless the result of each window is between its value in least and most.
func (o outcome) between(t *testing.T, what string, least outcome, most float64) {
	t.Helper()
	if o.steady < least.steady || o.moved < least.moved || o.later < least.later || max(o.steady, o.moved, o.later) > most {
		t.Errorf("%s: %v, want from %v to %.2f", what, o, least, most)
	}
}

// TestDividingByDemandMeetsTargetsUnderSkew compares strake's policy with dmClock when 90 % of a job's reads go to
// a tenth of the devices. A deep load meets the targets with any number of clients. The targets are missed right
// after the hot spot moves, and by a shallow load; lower thresholds guard those cases against regressions. With
// -v, the test prints the comparison that docs/internals/decisions.md cites.
func TestDividingByDemandMeetsTargetsUnderSkew(t *testing.T) {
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
		limit := simulate(j, newByDemand(t, j))
		j.reserved = true
		reservation := simulate(j, newByDemand(t, j))
		shared, apart := simulate(j, newDMClock(j, 1)), simulate(j, newDMClock(j, j.clients))
		row := fmt.Sprintf("| %d | %d | %d (%d) |", j.devices, j.depth, j.clients, j.idle)
		t.Logf("%s %v | %v | %v | %v |", row, reservation, limit, shared, apart)

		least := func(target float64) outcome {
			if j.depth < 25*j.devices {
				return outcome{0.9, 0.7, 0.9}
			}
			return outcome{target, 0.85, target}
		}
		reservation.between(t, row+" reservation", least(0.95), 1.05)
		limit.between(t, row+" limit", least(0.97), 1.03)
		if j.clients == 1 { // the paper's case, which a valid reference implementation must pass
			shared.between(t, row+" dmClock", outcome{0.99, 0.99, 0.99}, 1.01)
		}
	}
}
