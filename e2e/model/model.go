package main

import (
	"fmt"
	"math/bits"
	"slices"
	"strings"
)

// rules are the protocol's rules. Each can be disabled to show what it prevents. W1 is the volume's first
// writer. A full stripe is stored on all shards, and a narrow one on one data shard and the parity shards.
type rules struct {
	gapCut      bool // the log ends at a missing seq, not only at one that a participant never had
	joint       bool // a seq is kept if any of its copies is valid; only each segment's valid prefix counts
	fenceSync   bool // a shard syncs before it answers a fence
	cutRecord   bool // the cut is recorded, and later replays stop there
	oneEntry    bool // all seals and the cut are one Raft entry
	discardPart bool // a discard also goes to one data shard
	raftEpoch   bool // Raft rejects seals from an older epoch
	kFenced     bool // recovery needs answers from k shards
	torn        bool // a shard lists only stripes whose data is durable, never torn ones
	create      bool // shards are created before use, so an empty shard proves absence
	tailCopy    bool // recovery copies the tail to restore its redundancy
	retain      bool // the writer keeps unflushed stripes and appends them again on failover

	// These two matter only without retain, when the writer seals what is acknowledged.
	sealSync  bool // a seal waits until every copy is synced or known to be lost
	flushWait bool // a flush tolerates a lost copy only after the seal
}

// rulesWithout returns all rules except those in the comma-separated list.
func rulesWithout(off string) (rules, error) {
	var r rules
	byName := map[string]*bool{
		"gapcut": &r.gapCut, "joint": &r.joint, "fencesync": &r.fenceSync, "cutrecord": &r.cutRecord,
		"oneentry": &r.oneEntry, "discardpart": &r.discardPart, "raftepoch": &r.raftEpoch, "kfenced": &r.kFenced,
		"torn": &r.torn, "create": &r.create, "tailcopy": &r.tailCopy, "retain": &r.retain,
		"sealsync": &r.sealSync, "flushwait": &r.flushWait,
	}
	var names []string
	for name, rule := range byName {
		*rule = true
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range strings.FieldsFunc(off, func(c rune) bool { return c == ',' }) {
		if byName[name] == nil {
			return r, fmt.Errorf("unknown rule %q: the rules are %s", name, strings.Join(names, ", "))
		}
		*byName[name] = false
	}
	return r, nil
}

// model is one configuration to explore.
type model struct {
	rules
	k, m     int
	kinds    string // one letter per stripe: F full, N narrow, D discard
	writers  int    // including W1
	restarts int    // the total for all servers
}

func (m *model) validate() error {
	switch {
	case m.k < 1 || m.m < 1 || m.servers() > maxServers:
		return fmt.Errorf("invalid geometry %d+%d: k and m must be at least 1, and k+m at most %d", m.k, m.m, maxServers)
	case m.kinds == "" || len(m.kinds) > maxStripes || strings.Trim(m.kinds, "FND") != "":
		return fmt.Errorf("invalid stripes %q: use 1 to %d of the letters F, N and D", m.kinds, maxStripes)
	case m.writers < 1 || m.writers > 3 || m.restarts < 0 || m.restarts > maxRestarts:
		return fmt.Errorf("invalid bounds: use 1 to 3 writers and 0 to %d restarts", maxRestarts)
	}
	return nil
}

func (m *model) servers() int { return m.k + m.m }
func (m *model) stripes() int { return len(m.kinds) }

// participants returns the servers that store stripe q.
func (m *model) participants(q int) set {
	parity := first(m.servers()) &^ first(m.k)
	switch {
	case m.kinds[q] == 'F':
		return first(m.servers())
	case m.kinds[q] == 'N' || m.discardPart:
		return parity.with(q % m.k)
	}
	return parity
}

// needed returns how many units it takes to decode stripe q.
func (m *model) needed(q int) int {
	if m.kinds[q] == 'F' {
		return m.k
	}
	return 1
}

// step is a transition to a new state.
type step struct {
	to     state
	action string
	rare   bool // random walks choose it less often, so that they get far enough
}

// steps collects the transitions from one state.
type steps struct {
	*model
	list []step
}

// next returns every transition from s.
func (m *model) next(s state) []step {
	out := steps{model: m}
	out.startStripe(s)
	out.storeUnits(s)
	for i := range m.servers() {
		out.sync(s, i)
		out.loseServer(s, i)
		out.restart(s, i)
		out.timeOut(s, i)
	}
	for g := range failoverSegment {
		if m.retain {
			out.failOver(s, g)
			out.sealFlushed(s, g)
		} else {
			out.sealAcknowledged(s, g)
		}
	}
	out.takeLease(s)
	out.fence(s)
	out.commit(s)
	out.writeAfterRecovery(s)
	return out.list
}

// add records a transition. W1 reports a flush as early as the rules allow.
func (o *steps) add(to state, format string, args ...any) {
	o.advance(&to)
	o.list = append(o.list, step{to: to, action: fmt.Sprintf(format, args...)})
}

func (o *steps) addRare(to state, format string, args ...any) {
	o.add(to, format, args...)
	o.list[len(o.list)-1].rare = true
}

// set is a set of servers, segments or stripes.
type set uint8

// first returns the set of 0 to n-1.
func first(n int) set { return 1<<n - 1 }

func (s set) has(i int) bool { return s>>i&1 == 1 }
func (s set) with(i int) set { return s | 1<<i }
func (s set) size() int      { return bits.OnesCount8(uint8(s)) }

// isPrefix reports whether the set is 0 to n-1 for some n.
func (s set) isPrefix() bool { return s&(s+1) == 0 }

// seqs formats a set of stripes by their seqs, which start at 1.
func (s set) seqs() string {
	var list []int
	for q := range maxStripes {
		if s.has(q) {
			list = append(list, q+1)
		}
	}
	return fmt.Sprint(list)
}
