package reconcile

import (
	"cmp"
	"slices"

	"strake/internal/layout"
	"strake/meta/placement/topology"
	"strake/meta/state"
)

const (
	// enoughTargets ends the search for a shard's new device in a large cell.
	enoughTargets = 32
	// stride is a prime above any number of devices. Steps of that size visit each device once, and spread the first
	// few over the cell.
	stride = 1_000_003
)

// spreader is the part of a plan that moves crowded shards apart. Each move lowers a shard's topology.Crowding.
type spreader struct {
	builder
	paused bool // only the moves that help a segment survive the loss of a host may start
}

// crowdedShard is a shard that breaks a limit of its segment's goal.
type crowdedShard struct {
	index    layout.ShardIndex
	device   int   // its position in domains
	others   []int // those of the segment's other shards
	crowding topology.Crowding
}

// step is the move of a shard to any one of some devices. Without targets, it is no move.
type step struct {
	shard    layout.ShardIndex
	targets  []layout.DeviceID
	relieves topology.Crowding // the limits that the shard then no longer breaks
}

// moveApart starts a move for a crowded segment, or returns what prevents one. proceed is false if the pass must wait
// for running moves to end.
func (sp *spreader) moveApart(s *state.Segment, tier layout.Tier) (_ Obstacle, proceed bool) {
	pl := sp.pl
	j, needs := pl.healthOf(s)
	_, reachable := pl.shards(s)
	switch {
	case !reachable:
		return Obstacle{Reason: ServersDown}, true
	case needs:
		return Obstacle{Reason: RebuildsFirst}, true
	case pl.p.Rebuilds(s.ID):
		return Obstacle{}, true
	case pl.waits(key{kindRebuild, uint64(s.ID)}):
		return Obstacle{Reason: MovesFail}, true
	}
	first, obstacle := sp.firstStep(s, tier)
	if len(first.targets) == 0 {
		return obstacle, true
	}
	if s.State != state.Finalized {
		sp.vacate(s)
		return Obstacle{Reason: StillOpen}, true
	}
	t := newMove(s, &j, first.shard)
	t.Relieves = first.relieves
	req := sp.substitution(s, &t)
	req.Only, req.Geometry = first.targets, layout.Geometry{}
	if !sp.aim(&t, s, &j, req) { // Other moves of this plan have taken the room.
		return Obstacle{}, true
	}
	if pl.full(kindRebuild) || !pl.startRebuild(t) {
		return Obstacle{}, false
	}
	pl.p.spreading.begin(&t)
	return Obstacle{}, true
}

// firstStep returns the first of the moves after which a segment keeps a limit that it breaks now. If it cannot get
// that far, it returns why, because moves that end halfway would gain nothing.
func (sp *spreader) firstStep(s *state.Segment, tier layout.Tier) (first step, why Obstacle) {
	before, _ := sp.pl.p.domains.broken(s, tier)
	trial := *s
	trial.Placements = slices.Clone(s.Placements)
	for range trial.Placements {
		var next step
		next, why = sp.nextStep(&trial, tier)
		if len(next.targets) == 0 {
			break
		}
		if len(first.targets) == 0 {
			first = next
		}
		trial.Placements[next.shard].Device = next.targets[0]
		if after, _ := sp.pl.p.domains.broken(&trial, tier); after < before {
			return first, Obstacle{}
		}
	}
	return step{}, why
}

// nextStep returns a move that makes one of a segment's shards less crowded, or why there is none.
func (sp *spreader) nextStep(s *state.Segment, tier layout.Tier) (_ step, obstacle Obstacle) {
	for _, shard := range sp.crowdedShards(s, tier) {
		next, why := sp.stepOf(s, tier, &shard)
		if len(next.targets) > 0 {
			return next, Obstacle{}
		}
		obstacle = cmp.Or(obstacle, why)
	}
	return step{}, obstacle
}

// vacate asks the writer of an open segment to seal it, if the pass does that.
func (sp *spreader) vacate(s *state.Segment) {
	if p := sp.pl.p; s.State == state.Open && p.search.pass.vacates && p.Vacate != nil {
		p.Vacate(sp.pl.view, s.ID)
		p.search.vacateAt = sp.pl.now + vacateEvery
	}
}

// crowdedShards lists the shards of a segment whose move may help: the most crowded first, and then those on the
// fullest devices, so that the moves also even the devices out.
func (sp *spreader) crowdedShards(s *state.Segment, tier layout.Tier) (list []crowdedShard) {
	d := &sp.pl.p.domains
	for at, p := range s.Placements {
		i, alive := d.index[p.Device]
		if !alive {
			continue
		}
		shard := crowdedShard{index: layout.ShardIndex(at), device: i, others: d.others(s, layout.ShardIndex(at))}
		shard.crowding = d.tree.Crowding(d.goalOf(tier, s.Geometry), shard.others, i)
		if shard.crowding != 0 {
			list = append(list, shard)
		}
	}
	free := func(i int) float64 { return float64(d.devices[i].Free()) / float64(max(1, d.devices[i].Total)) }
	slices.SortStableFunc(list, func(a, b crowdedShard) int {
		return cmp.Or(cmp.Compare(b.crowding, a.crowding), cmp.Compare(free(a.device), free(b.device)))
	})
	return list
}

// stepOf returns the move of a shard to the devices on which it would be least crowded, among those that may take it
// now. If there is no such device, it returns why.
//
// A move that helps the segment survive the loss of a host needs only room. One for a zone or rack gives up no
// capacity, just as placement does not: it neither leaves an unmatched server nor goes to an overfull device.
func (sp *spreader) stepOf(s *state.Segment, tier layout.Tier, shard *crowdedShard) (move step, why Obstacle) {
	d := &sp.pl.p.domains
	goal, room, length := d.goalOf(tier, s.Geometry), d.roomFor(tier, s.Geometry), s.ShardLength
	if s.State == state.Finalized {
		length = s.Seal.Shards[s.Geometry.K].Length
	}
	unmatched := slices.Contains(room.unmatched, d.tree.Of[topology.Server][shard.device])
	move.shard, why = shard.index, Obstacle{Reason: TooFewServers}
	least, n := shard.crowding, 0
	for ; n < len(d.devices) && len(move.targets) < enoughTargets; n++ {
		i := (int(s.ID%stride) + n*stride) % len(d.devices)
		crowding := d.tree.Crowding(goal, shard.others, i)
		if !d.serves(i, tier) || crowding >= shard.crowding || crowding > least || crowding&topology.Shares(topology.Server) != 0 {
			continue
		}
		space, gain := d.devices[i].Space(), shard.crowding&^crowding
		switch forHosts := gain.OnHosts() != 0; {
		case !forHosts && sp.paused:
			why = why.or(Obstacle{Reason: Paused})
		case !d.healthy(i):
			why = why.or(Obstacle{Reason: ServersDown})
		case space.Room() < uint64(length) || !forHosts && (unmatched || space.Overfull(room.meanFill, length)):
			why = why.or(Obstacle{Reason: NoRoom, Full: d.tree.Domains[gain.Level()][d.tree.Of[gain.Level()][i]]})
		case crowding < least:
			move.targets, move.relieves, least = []layout.DeviceID{d.devices[i].ID}, gain, crowding
		default:
			move.targets = append(move.targets, d.devices[i].ID)
		}
	}
	sp.pl.p.search.pass.read += n / devicesPerRecord
	return move, why
}
