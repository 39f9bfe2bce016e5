package verdict

import (
	"maps"
	"slices"
	"time"

	"strake/internal/layout"
)

const (
	// minWitnesses is how many paths must fail before a node is blamed.
	minWitnesses = 2
	// A transfer is slow if it takes more than slowTimes times the baseline duration; see analysis.baseline.
	slowTimes = 8
	// Distance and a busy processor delay small messages too. So a slow transfer must also take more than
	// roundTrips round trips of a small message, each counted as at most maxRoundTrip.
	roundTrips   = 4
	maxRoundTrip = 50 * time.Millisecond
)

// Node names a chunk server or a metadata server. One field is set.
type Node struct {
	Server layout.ServerID
	Member string // the metadata server's address
}

// Symptom is what is wrong with a path or a link.
type Symptom int

// The symptoms up to NoLargePackets are the outcomes of a probe.
const (
	None           Symptom = iota
	NoControl              // the control address does not answer
	NoData                 // the data address does not answer
	NoAnswer               // no address answers
	NoLargePackets         // only small messages are answered
	NoWayOut               // the server does not reach the others
	NoHeartbeats           // the leader does not hear servers that are running
	SlowTransfers
	SlowPort // the port has negotiated a far lower speed than the others
)

// Path is a probe from a chunk server to another node, and its result.
type Path struct {
	From, To  Node
	Attempts  int  // how many transfers may be timed
	Repeat    bool // it is probed only because it has failed before, so it is biased evidence about a link
	Symptom   Symptom
	RoundTrip time.Duration
	Transfer  time.Duration // 0 means that none was timed
}

// Host is a node whose process ran throughout a round.
type Host struct {
	Node
	Traffic    uint64 // bytes a second that its link carried
	Unanswered bool   // the leader's call to it failed
	Port       Port
}

// Round is the evidence of one round. Paths whose ends are not both in Hosts are ignored.
type Round struct {
	Leader Node
	Hosts  []Host
	Paths  []Path
}

// Fault is the evidence against a link.
type Fault struct {
	Symptom   Symptom
	Witnesses int
	// Rate and Usual are the speeds of a slow link and of the others, in bytes a second.
	Rate, Usual int64
}

// analysis is a Round plus the values derived from it.
type analysis struct {
	Round
	repeats  []Path // the repeated paths, which are not in Paths
	limits   Limits
	hosts    map[Node]Host
	servers  []Node        // the chunk servers
	baseline time.Duration // the lower quartile of the transfer times, because one slow link affects many paths
	timed    bool          // baseline was measured in this round
}

// analyze takes the baseline time of a transfer from an earlier round, in case this one has timed none
// between chunk servers.
func analyze(r Round, limits Limits, baseline time.Duration) *analysis {
	a := &analysis{Round: r, limits: limits, baseline: baseline, hosts: map[Node]Host{}}
	for _, h := range r.Hosts {
		a.hosts[h.Node] = h
		if h.Server != 0 {
			a.servers = append(a.servers, h.Node)
		}
	}
	a.Paths = nil
	for _, p := range r.Paths {
		switch {
		case !a.has(p.From) || !a.has(p.To):
		case p.Repeat:
			a.repeats = append(a.repeats, p)
		default:
			a.Paths = append(a.Paths, p)
		}
	}
	var transfers []time.Duration
	for _, p := range a.Paths {
		if p.Transfer > 0 && p.To.Server != 0 {
			transfers = append(transfers, p.Transfer)
		}
	}
	if len(transfers) > 0 {
		slices.Sort(transfers)
		a.baseline, a.timed = transfers[(len(transfers)-1)/4], true
	}
	return a
}

func (a *analysis) has(n Node) bool {
	_, ok := a.hosts[n]
	return ok
}

func failed(p Path) bool { return p.Symptom != None }

// slowAfter returns the duration above which a transfer is slow.
func (a *analysis) slowAfter() time.Duration { return max(a.limits.FastTransfer, slowTimes*a.baseline) }

func (a *analysis) slow(p Path) bool {
	return p.Transfer > max(a.slowAfter(), roundTrips*min(p.RoundTrip, maxRoundTrip))
}

// busy reports whether a link carries more traffic than a slow link could.
func (a *analysis) busy(n Node) bool { return a.hosts[n].Traffic >= uint64(a.rate(a.slowAfter())) }

func (a *analysis) rate(transfer time.Duration) int64 {
	return a.limits.TransferBytes * int64(time.Second) / int64(max(transfer, time.Microsecond))
}

// suspicious reports whether the results call for a full round, in which several servers (witnesses) probe
// each node.
func (a *analysis) suspicious() bool {
	hasFastPath, leaderProbed := map[Node]bool{}, false
	for _, p := range a.Paths {
		if p.Transfer > 0 && !a.slow(p) {
			hasFastPath[p.From], hasFastPath[p.To] = true, true
		}
		leaderProbed = leaderProbed || p.To == a.Leader
	}
	// A leader that loses packets may also lose the reply that reports the loss.
	if !leaderProbed && slices.ContainsFunc(a.Hosts, func(h Host) bool { return h.Unanswered }) {
		return true
	}
	return slices.ContainsFunc(a.Paths, func(p Path) bool {
		if p.To == a.Leader && p.Transfer >= a.limits.StalledTransfer && !a.busy(p.To) {
			return true // The witness may have timed no other path to compare this one with.
		}
		witnessCongested := a.busy(p.From) && !hasFastPath[p.From]
		return failed(p) || a.slow(p) && !a.busy(p.To) && !witnessCongested
	})
}

// blame returns the nodes that this round blames, by the rule in doc.go.
func (a *analysis) blame() map[Node]Fault {
	faults := map[Node]Fault{}
	for n, paths := range a.cutOff(failed) {
		fault := Fault{Symptom: paths[0].Symptom, Witnesses: len(paths)}
		if paths[0].From == n {
			fault.Symptom = NoWayOut
		}
		faults[n] = fault
	}
	maps.Copy(faults, a.slowLinks(faults))
	unanswered := 0
	for _, h := range a.Hosts {
		if h.Unanswered {
			unanswered++
		}
	}
	if isMajority(unanswered, len(a.servers)) {
		faults[a.Leader] = Fault{Symptom: NoWayOut, Witnesses: unanswered}
	}
	return faults
}

// isMajority reports whether the witnesses number at least minWitnesses, and more than half of all.
func isMajority(witnesses, all int) bool { return witnesses >= minWitnesses && 2*witnesses > all }

// slowLinks returns the slow links among those that are not broken. If many links are slow, that is taken
// to be the cell's normal speed (I3 in doc.go).
func (a *analysis) slowLinks(broken map[Node]Fault) map[Node]Fault {
	faults := map[Node]Fault{}
	for n, paths := range a.cutOff(func(p Path) bool { return failed(p) || a.slow(p) }) {
		if a.busy(n) {
			continue
		}
		fault := Fault{Symptom: SlowTransfers, Witnesses: len(paths), Usual: a.rate(a.baseline)}
		for _, p := range paths {
			if !failed(p) {
				fault.Rate = max(fault.Rate, a.rate(p.Transfer))
			}
		}
		faults[n] = fault
	}
	maps.Copy(faults, a.slowPorts())
	servers := 0
	for n := range faults {
		if _, isBroken := broken[n]; isBroken {
			delete(faults, n)
		} else if n.Server != 0 {
			servers++
		}
	}
	if servers > max(1, len(a.servers)/4) {
		return nil
	}
	return faults
}

// SelfCheck is what a leader has found out after the heartbeats of most chunk servers stopped.
type SelfCheck struct {
	// Asked is how many of those servers it has called, and Answered how many of them are running.
	Asked, Answered int
	// Followers is how many metadata servers answer Raft's heartbeats, and Failed how many of them fail a probe.
	Followers, Failed int
}

// Isolated reports whether the leader's own link explains the missing heartbeats.
func (c SelfCheck) Isolated() bool {
	return isMajority(c.Answered, c.Asked) || isMajority(c.Failed, c.Followers)
}
