package reconcile

import (
	"time"

	"strake/meta/placement/topology"
	"strake/meta/state"
)

// stillMoving is how long after its last move a level counts as moving. That spans the gap until the next plan.
const stillMoving = 2 * time.Second

// Reason says what happens to crowded segments. Of two reasons, the higher one is reported.
type Reason int

// The reasons.
const (
	Unexamined    Reason = iota // the planner has yet to find the segments, or to look at them again
	StillOpen                   // their writers are asked to seal them
	TooFewServers               // every server has a shard of them
	NoRoom                      // the devices that could take their shards have too little free space
	RebuildsFirst               // shards are lost or being drained
	ServersDown                 // they have shards on devices that are down, or the targets are down or slow
	MovesFail                   // their last moves have failed
	Paused                      // an operator has paused the moves
	Moving                      // some of them are moving
)

// Obstacle is why crowded segments are not in place yet.
type Obstacle struct {
	Reason Reason
	Full   topology.Place // with NoRoom: a domain that needs more space
}

// or returns the obstacle that is reported of two.
func (o Obstacle) or(other Obstacle) Obstacle {
	if other.Reason > o.Reason {
		return other
	}
	return o
}

// atRisk has, for the levels up to Host, the limits whose breach status reports.
func atRisk(l topology.Level) topology.Crowding {
	if l == topology.Host {
		return (^topology.Crowding(0)).OnHosts()
	}
	return topology.OverCap(l)
}

// findings is what a pass has learned of the crowded segments.
type findings struct {
	obstacles [topology.Host + 1]Obstacle
	sharing   int // shards that needlessly share a host
}

// add records a segment that breaks some limits.
func (f *findings) add(limits topology.Crowding, sharing int, o Obstacle) {
	f.sharing += sharing
	for l := range topology.Host + 1 {
		if limits&atRisk(l) != 0 {
			f.obstacles[l] = f.obstacles[l].or(o)
		}
	}
}

// spreading is the progress of the moves that take crowded shards apart.
type spreading struct {
	pass, last findings // of the current pass, and of the last complete one

	inFlight    int
	running     [topology.Host + 1]int           // the moves in flight that help each level
	movingUntil [topology.Host + 1]time.Duration // see stillMoving
}

func (s *spreading) endPass() { s.last, s.pass = s.pass, findings{} }

// begin accounts for a move that has been issued.
func (s *spreading) begin(t *Rebuild) {
	s.inFlight++
	for l := range topology.Host + 1 {
		if t.Relieves&atRisk(l) != 0 {
			s.running[l]++
		}
	}
}

// done reverses begin.
func (s *spreading) done(t *Rebuild, ok bool, now time.Duration) {
	if t.Relieves == 0 {
		return
	}
	s.inFlight--
	for l := range topology.Host + 1 {
		if t.Relieves&atRisk(l) == 0 {
			continue
		}
		s.running[l]--
		if ok {
			s.movingUntil[l] = now + stillMoving
		}
	}
}

// Crowded counts the shards that share a host with another shard of their segment although
// the cell has enough hosts, or that share a server although the cell has more than one server.
func (p *Planner) Crowded() int { return max(p.spreading.last.sharing, p.spreading.pass.sharing) }

// Obstacle says what happens to the segments that have too many shards in one zone, rack or host.
func (p *Planner) Obstacle(view *state.View, l topology.Level, now time.Duration) Obstacle {
	s := &p.spreading
	switch {
	case s.running[l] > 0 || now < s.movingUntil[l]:
		return Obstacle{Reason: Moving}
	case l < topology.Host && p.MovesPaused != nil && p.MovesPaused(view):
		return Obstacle{Reason: Paused}
	case p.rebuilds.waiting.count() > 0:
		return Obstacle{Reason: RebuildsFirst}
	}
	found := s.pass.obstacles[l].or(s.last.obstacles[l])
	if found.Reason == Paused { // They have been resumed since.
		return Obstacle{}
	}
	return found
}
