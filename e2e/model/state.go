package main

const (
	maxStripes  = 3
	maxServers  = 4
	maxRestarts = 5 // keeps 1+incarnation below replyLost

	segments        = 3
	failoverSegment = 2
)

// unit is the state of one stripe on one shard.
type unit uint8

const (
	absent unit = iota
	unsynced
	synced
	torn
)

func (u unit) intact() bool { return u == unsynced || u == synced }

// reply is what W1, the first writer, knows about a unit. The values between replyNone and replyLost mean
// stored but not synced, and are 1 plus the server's incarnation at the time.
type reply uint8

const (
	replyNone   reply = 0
	replyLost   reply = 8
	replySynced reply = 9
)

func (r reply) awaitsSync() bool { return r > replyNone && r < replyLost }

// phase is the progress of the latest recovery.
type phase uint8

const (
	idle phase = iota
	fencing
	committing
	recovered
	undecided
)

// state is the whole system. It is comparable, so that it can be a map key. Stripe q has
// seq q+1, and the arrays are indexed by segment, stripe and server, in this order.
type state struct {
	// The servers.
	units       [segments][maxStripes][maxServers]unit
	incarnation [maxServers]uint8
	fence       [maxServers]uint8
	dead        set
	replaced    set // dead servers for which the failover segment has a substitute
	restarts    uint8

	// W1.
	replies                 [segments][maxStripes][maxServers]reply
	started, acked, flushed uint8             // numbers of stripes
	segmentOf               [maxStripes]uint8 // where the current copy is
	abandoned               set               // segments

	// The metadata service.
	epoch  uint8
	sealed set
	seals  [segments]set
	cut    uint8 // 1 plus the recorded cut, or 0

	recovery recovery

	// The results of the recoveries by the second and third writers, W2 and W3.
	w2, w3  outcome
	w2Wrote bool
	copied  set // the stripes that W2 has rewritten to restore their redundancy
}

// recovery is the state of the holder of the latest epoch.
type recovery struct {
	phase                 phase
	answered, unreachable set
	have, cannotTell      [segments][maxServers]set
	seals                 [segments]set
	cut                   uint8
}

// outcome is the log that a recovery ended with.
type outcome struct {
	done bool
	log  set
}

func initialState() state { return state{epoch: 1} }

// substituted reports whether shard i of segment g is on a substitute server.
func (s *state) substituted(g, i int) bool { return g == failoverSegment && s.replaced.has(i) }

// shardLost reports whether shard i of segment g is permanently lost.
func (s *state) shardLost(g, i int) bool { return s.dead.has(i) && !s.substituted(g, i) }

// replay returns the sealed stripes up to the recorded cut, or up to cut if none is recorded.
func (s *state) replay(cut int) (log set) {
	for g := range segments {
		if s.sealed.has(g) {
			log |= s.seals[g]
		}
	}
	if s.cut > 0 {
		cut = int(s.cut) - 1
	}
	return log & first(cut)
}
