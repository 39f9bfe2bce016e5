package verdict

import (
	"maps"
	"slices"
	"time"
)

const (
	// A link gains penalty points in a round of probes that blames it (see doc.go), and loses one in any
	// other. It becomes faulty at faultyPoints. It stays faulty until it has no points, and has gone
	// without blame for its hold-down time.
	slowPoints   = 1
	brokenPoints = 2
	faultyPoints = 4
	// The hold-down time doubles each time the link becomes faulty again within forgetAfter, up to
	// maxHoldTimes times Limits.Hold.
	maxHoldTimes = 16
	forgetAfter  = time.Hour
)

// Limits are the thresholds that the rule takes from its caller.
type Limits struct {
	TransferBytes   int64         // the size of a timed transfer
	FastTransfer    time.Duration // a transfer that takes less is never slow
	StalledTransfer time.Duration // a transfer that takes this long has practically failed
	Hold            time.Duration // how long a faulty link must go without blame
}

// Change is a new verdict. Its symptom is None if the link has recovered.
type Change struct {
	Node
	Fault
}

// Judge holds the evidence of one leader's term. It is not safe for concurrent use.
type Judge struct {
	limits  Limits
	rounds  uint64
	full    bool // in the next round, several servers (witnesses) probe each node
	urgent  bool
	records map[Node]*record
	failed  failedPaths

	baseline     time.Duration // the typical duration of a transfer, as last measured
	nextTimed    uint64        // the first routine round that times transfers again
	hosts        int           // number of hosts in the last round that was not repeated
	repeats      int           // number of repeated rounds since then
	leaderBroken bool
}

// record is the history of a link that has been blamed.
type record struct {
	points   int
	faulty   bool
	fault    Fault // the evidence from the last round that blamed the link
	blamedAt time.Duration
	holdDown time.Duration
}

// New returns a Judge without evidence. Its first round is a full one, because a bad link may have ended the last term.
func New(limits Limits) *Judge {
	return &Judge{limits: limits, full: true, urgent: true, records: map[Node]*record{}, failed: failedPaths{}}
}

// Urgent reports whether a verdict is pending, so that the next round should follow soon.
func (j *Judge) Urgent() bool { return j.urgent }

// LeaderBroken reports whether the last round blamed the leader's link for more than being slow.
func (j *Judge) LeaderBroken() bool { return j.leaderBroken }

// Decide takes the results of the planned round, and returns the verdicts that changed, in the order
// of its hosts. A node that is not among those keeps its record.
func (j *Judge) Decide(round Round, now time.Duration) (changes []Change) {
	a := analyze(round, j.limits, j.baseline)
	j.failed.update(slices.Concat(a.Paths, a.repeats))
	blamed, skipHoldDown := a.blame(), j.tooFewLeft(a.servers)
	j.schedule(a)
	j.leaderBroken = a.points(round.Leader, blamed[round.Leader]) == brokenPoints
	for _, h := range round.Hosts {
		fault, isBlamed := blamed[h.Node]
		if isBlamed && j.records[h.Node] == nil {
			j.records[h.Node] = &record{}
		}
		r := j.records[h.Node]
		if r == nil {
			continue
		}
		wasFaulty := r.faulty
		if isBlamed {
			r.blame(fault, a.points(h.Node, fault), j.limits.Hold, now)
		} else {
			r.decay(skipHoldDown, now)
		}
		if r.faulty != wasFaulty {
			changes = append(changes, Change{h.Node, j.Fault(h.Node)})
		}
		j.full = j.full || r.faulty || r.points > 0
		j.urgent = j.urgent || 0 < r.points && r.points < faultyPoints
	}
	return changes
}

// tooFewLeft reports whether half of the servers are faulty. The cell then cannot afford to wait for their
// hold-down times to expire.
func (j *Judge) tooFewLeft(servers []Node) bool {
	faulty := 0
	for _, n := range servers {
		if j.Fault(n).Symptom != None {
			faulty++
		}
	}
	return 2*faulty >= len(servers)
}

// points returns the points that a link gains for a fault in one round. Heavy packet loss stalls transfers.
// A metadata server with stalled transfers counts as broken rather than slow, because two successive
// leaders may have to detect the fault, and because the verdict moves no data.
func (a *analysis) points(n Node, fault Fault) int {
	switch {
	case fault.Symptom == None:
		return 0
	case fault.Symptom == SlowTransfers && n.Member != "" && fault.Rate <= a.rate(a.limits.StalledTransfer):
		return brokenPoints
	case fault.Symptom == SlowTransfers || fault.Symptom == SlowPort:
		return slowPoints
	}
	return brokenPoints
}

func (r *record) blame(fault Fault, points int, firstHoldDown, now time.Duration) {
	if now-r.blamedAt > forgetAfter && !r.faulty {
		r.holdDown = 0
	}
	r.points = min(r.points+points, faultyPoints)
	r.fault, r.blamedAt = fault, now
	if r.points == faultyPoints && !r.faulty {
		r.faulty = true
		r.holdDown = min(max(2*r.holdDown, firstHoldDown), maxHoldTimes*firstHoldDown)
	}
}

func (r *record) decay(skipHoldDown bool, now time.Duration) {
	r.points = max(r.points-1, 0)
	if r.points == 0 && (skipHoldDown || now-r.blamedAt >= r.holdDown) {
		r.faulty = false
	}
}

// Fault returns the evidence against a faulty link, or the zero Fault.
func (j *Judge) Fault(n Node) Fault {
	if r := j.records[n]; r != nil && r.faulty {
		return r.fault
	}
	return Fault{}
}

// Suspected reports whether a link is faulty, or has been blamed lately.
func (j *Judge) Suspected(n Node) bool {
	r := j.records[n]
	return r != nil && (r.faulty || r.points > 0)
}

// Forget drops the record of a server that has restarted, perhaps at other addresses.
func (j *Judge) Forget(n Node) {
	delete(j.records, n)
	maps.DeleteFunc(j.failed, func(e ends, _ failedPath) bool { return e.from == n || e.to == n })
}
