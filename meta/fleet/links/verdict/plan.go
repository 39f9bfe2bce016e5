package verdict

import (
	"math/rand/v2"
	"slices"
	"time"
)

const (
	// MinServers is the fewest chunk servers among which a majority can outvote one.
	MinServers = minWitnesses + 1
	// fullWitnesses is how many servers probe each node in a full round. In a routine round, one server
	// probes each node.
	fullWitnesses = 3
	// fullTransfers is how many transfers a full round may time on a path.
	fullTransfers = 3

	// Routine rounds time transfers only occasionally, so that a path spends on average about
	// transferBudget per round on them, but the interval stays between minTimedEvery and maxTimedEvery
	// rounds.
	transferBudget = 5 * time.Millisecond
	minTimedEvery  = 2
	maxTimedEvery  = 12
	// maxRepeats is how many times a round is repeated because a host was missing from it.
	maxRepeats = 3
)

// Plan chooses the next round's paths. They differ from round to round, and their number grows linearly with the cell.
func (j *Judge) Plan(servers, members []Node, leader Node) (plan []Path) {
	n := len(servers)
	if n < MinServers {
		return nil
	}
	replicated := len(members) > 1
	witnesses, transfers := j.effort(replicated)
	random := rand.New(rand.NewPCG(j.rounds, 0))
	ring := slices.Clone(servers)
	random.Shuffle(n, func(a, b int) { ring[a], ring[b] = ring[b], ring[a] })
	steps := []int{1} // a step of 1 connects all servers in a ring
	for _, step := range random.Perm(n - 2)[:min(witnesses-1, n-2)] {
		steps = append(steps, step+2)
	}
	for i, from := range ring {
		for _, step := range steps {
			plan = append(plan, Path{From: from, To: ring[(i+step)%n], Attempts: transfers})
		}
	}
	for i, member := range members {
		attempts := transfers
		if member == leader && replicated { // Detect a faulty leader early, to leave time for an election.
			attempts = max(transfers, 1)
		}
		for w := range witnesses {
			plan = append(plan, Path{From: ring[(i*witnesses+w)%n], To: member, Attempts: attempts})
		}
	}
	return append(plan, j.failed.repeats(plan, servers, members)...)
}

// effort returns how many witnesses each node has in the next round, and how many transfers each may time.
func (j *Judge) effort(replicated bool) (witnesses, transfers int) {
	switch {
	case j.rounds == 0 && !replicated: // Only a former leader is suspected at first, and this cell has none.
		return fullWitnesses, 0
	case j.full && j.baseline >= j.limits.FastTransfer: // The links are slow, and every path would use all its attempts.
		return fullWitnesses, 1
	case j.full:
		return fullWitnesses, fullTransfers
	case j.rounds >= j.nextTimed:
		return 1, 1
	}
	return 1, 0
}

// schedule chooses the kind of the next round. A round that lacks a host is repeated, because packet
// loss also holds up heartbeats, and so hides the very server that the round should find.
func (j *Judge) schedule(a *analysis) {
	if len(a.Hosts) < j.hosts && j.repeats < maxRepeats {
		j.repeats++
		j.urgent = j.urgent || !j.full && a.suspicious()
		j.full = j.full || j.urgent
	} else {
		j.hosts, j.repeats = len(a.Hosts), 0
		j.urgent = !j.full && a.suspicious()
		j.full = j.urgent
		if a.timed {
			j.nextTimed = j.rounds + timedEvery(a.baseline)
		}
	}
	j.baseline = a.baseline
	j.rounds++
}

// timedEvery returns the number of rounds from one with transfers to the next, given the typical time of a
// transfer.
func timedEvery(baseline time.Duration) uint64 {
	return min(max(uint64(baseline/transferBudget), minTimedEvery), maxTimedEvery)
}
