package protect

import (
	"slices"

	"strake/internal/layout"
	"strake/internal/qos"
	"strake/proto/pb"
)

// halveAt is the number of excess late requests (guard.debt) at which a class's rate limit is halved. A
// smaller number often arises by chance.
const halveAt = 3

// guard is one server's feedback controller for the latency objective of one class, the protected class. It
// sets a rate limit, called an allowance, for each class of lower weight. It reads no clock and does no
// I/O: the Reporter calls step at the end of each reporting interval.
type guard struct {
	// settings and ceilings are from the leader's last reply. settings is nil if that
	// leader runs a release without guards.
	settings *pb.Guard
	ceilings []*pb.Ceiling

	allowances map[layout.Class]*allowance
	// armed says that the allowances apply. Arming takes one step, which detects the classes that are
	// already running.
	armed bool
	// debt counts the late requests beyond those that the objective allows. Timely requests reduce it.
	debt float64
	// justHalved means that the last step halved an allowance. The next step still sees requests from
	// before that change.
	justHalved bool
}

// outcome sums the requests of the protected class, except those of tenants that the leader has exempted.
func (g *guard) outcome(counts []count) (sum Outcome) {
	for _, n := range counts {
		if uint32(n.class) == g.settings.GetProtected() && !slices.Contains(g.settings.GetExcusedTenants(), uint32(n.tenant)) {
			sum = sum.plus(n.Outcome)
		}
	}
	return sum
}

// excess returns by how many requests the counts miss the objective. It is negative if they meet the objective.
func (g *guard) excess(counts []count) float64 {
	sum := g.outcome(counts)
	return float64(sum.Late) - qos.AllowedLate*float64(sum.Requests)
}

// hasHeadroom reports whether the counts would also meet a latency objective that is divided by tightPart.
func (g *guard) hasHeadroom(counts []count) bool {
	sum := g.outcome(counts)
	return float64(sum.Tight) <= qos.AllowedLate*float64(sum.Requests)
}

// shouldHalve reports whether a step with these counts would halve an allowance, if any class is the cause.
func (g *guard) shouldHalve(counts []count) bool {
	return g.armed && !g.justHalved && g.debt+g.excess(counts) >= halveAt
}

// step adjusts the allowances for the requests and the loads since the last step. No class is slowed by a
// larger factor than maxSlowdown.
func (g *guard) step(counts []count, loads map[layout.Class]qos.Load, maxSlowdown int64) {
	if g.settings == nil {
		return
	}
	excess, shouldHalve := g.excess(counts), g.shouldHalve(counts)
	for _, number := range g.settings.Lower {
		class := layout.Class(number)
		a, load := g.allowanceOf(class), loads[class]
		a.observe(load, maxSlowdown)
		switch {
		case !g.armed:
			a.admit(load)
		case shouldHalve || g.justHalved:
			// halveRate responds to these late requests.
		case excess > 0:
			a.reduceWriteRate(load, excess, maxSlowdown)
		case load.Throttled:
			a.grow(load, g.ceilingOf(class), g.hasHeadroom(counts))
		}
	}
	if shouldHalve {
		g.halveRate(loads, maxSlowdown)
	}
	if shouldHalve || g.justHalved {
		g.debt = 0
	} else {
		g.debt = min(max(0, g.debt+excess), halveAt)
	}
	g.armed, g.justHalved = true, shouldHalve
}

// halveRate halves the rate of one class. Among the classes that can still be slowed and whose load is large
// enough to be the cause, it picks the one with the lowest weight.
func (g *guard) halveRate(loads map[layout.Class]qos.Load, maxSlowdown int64) {
	var suspects []layout.Class
	var largest int64
	for _, number := range g.settings.Lower {
		class := layout.Class(number)
		a, load := g.allowances[class], loads[class]
		if min(a.work, load.Busiest) > a.floor(maxSlowdown) {
			suspects, largest = append(suspects, class), max(largest, load.Burden())
		}
	}
	for _, class := range suspects {
		if a, load := g.allowances[class], loads[class]; load.Matters(largest) {
			a.halve(load, maxSlowdown)
			return
		}
	}
}

func (g *guard) allowanceOf(class layout.Class) *allowance {
	if g.allowances[class] == nil {
		g.allowances[class] = &allowance{rate: rate{work: firstAllowance, writes: firstAllowance}}
	}
	return g.allowances[class]
}

// ceilingOf returns the leader's ceiling for a class, or maxAllowance if it has none.
func (g *guard) ceilingOf(class layout.Class) int64 {
	for _, c := range g.ceilings {
		if c.Class == uint32(class) {
			return c.Work
		}
	}
	return maxAllowance
}

// restrict lowers the rates of the classes that the guard or the leader slows. A class without an entry is not slowed.
func (g *guard) restrict(rates map[layout.Class]rate) {
	lower := func(class layout.Class, to rate) {
		if other, slowed := rates[class]; slowed {
			to = rate{work: min(to.work, other.work), writes: min(to.writes, other.writes)}
		}
		rates[class] = to
	}
	for _, c := range g.ceilings {
		lower(layout.Class(c.Class), rate{work: c.Work, writes: c.Work})
	}
	for _, number := range g.settings.GetLower() {
		if a := g.allowances[layout.Class(number)]; g.armed && a != nil {
			lower(layout.Class(number), a.rate)
		}
	}
}
