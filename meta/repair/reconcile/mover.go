package reconcile

import (
	"math/rand/v2"
	"slices"

	"strake/internal/layout"
	"strake/meta/state"
)

// moverPage is how many segments of a device are read at once. Most of them can move.
const moverPage = 4

// mover creates the rebalance moves of one plan.
type mover struct {
	builder
	goal    Balance // the balance of the tier whose devices are being emptied
	targets []Fill  // its emptier devices whose servers can start another move
	scan    int     // records that may still be read
	waits   bool    // a segment waits after a failed move, or a server is busy

	suitable []layout.DeviceID // reused by target
}

// continueRound issues moves from the fuller devices of each tier, and reports whether the round is complete.
func (m *mover) continueRound(fills []Fill) (complete bool) {
	r := &m.pl.p.balance.round
	complete = true
	for _, tier := range layout.Tiers {
		own := fillsIn(fills, tier)
		m.goal = balanceOfTier(own)
		if m.goal.Spread <= BalanceGoal {
			continue
		}
		sourcesAbove, targetsBelow := m.goal.Mean, m.goal.Mean
		if r.anyPair {
			sourcesAbove, targetsBelow = own[len(own)-1].share()+BalanceGoal, own[0].share()-BalanceGoal
		}
		m.targets = slices.DeleteFunc(slices.Clone(own), func(f Fill) bool { return f.share() >= targetsBelow || m.pl.faultyLink(f.Server) || m.busy(f.Server) })
		for _, from := range own {
			if from.share() > sourcesAbove && !r.exhausted[from.Device] {
				m.empty(from)
				complete = complete && r.exhausted[from.Device]
			}
		}
	}
	return complete
}

// busy reports whether a server runs too many moves and rebuilds for a rebalance to add one. No data is
// at risk, so a rebalance uses only as many of a server's rebuild slots as one device has.
func (m *mover) busy(id layout.ServerID) bool {
	busy := m.pl.p.slots.At(id) >= m.pl.p.limits.PerTarget
	m.waits = m.waits || busy
	return busy
}

// canStart reports whether another move from a device could start now.
func (m *mover) canStart(from layout.DeviceID) bool {
	return m.pl.p.balance.leaves[from] < balanceMoves && !m.pl.full(kindRebuild) && (len(m.targets) > 0 || !m.waits)
}

// empty issues moves from a device. It resumes the scan of its segments where the last plan stopped.
func (m *mover) empty(from Fill) {
	r := &m.pl.p.balance.round
	for m.scan > 0 && m.canStart(from.Device) {
		page, more := m.pl.view.SegmentsOnDevice(from.Device, r.after[from.Device], min(m.scan, moverPage))
		m.spend(max(1, len(page)))
		for i := range page {
			r.after[from.Device] = page[i].ID
			if !m.move(&page[i], &from) {
				m.spend(len(m.targets) / devicesPerRecord)
			} else if !m.canStart(from.Device) {
				return
			}
		}
		if !more {
			r.exhausted[from.Device] = m.pl.p.balance.leaves[from.Device] == 0 && !m.waits
			r.after[from.Device] = 0
			return
		}
	}
}

// spend counts work against the plan's limit.
func (m *mover) spend(records int) {
	m.scan -= records
	m.pl.p.balance.round.read += records
}

// move issues the move of a segment's shard from a device to one that will still be emptier afterwards.
func (m *mover) move(s *state.Segment, from *Fill) bool {
	pl := m.pl
	j, needs := pl.healthOf(s)
	if needs || s.State != state.Finalized || !pl.view.Needed(s) || j.spare < int(s.Geometry.M) {
		return false
	}
	if pl.waits(key{kindRebuild, uint64(s.ID)}) {
		m.waits = true
		return false
	}
	at := layout.ShardIndex(slices.IndexFunc(s.Placements, func(p state.Placement) bool { return p.Device == from.Device }))
	length := int64(s.Seal.Shards[at].Length)
	t := Rebuild{Segment: s.ID, Shard: at, Old: s.Placements[at], Spare: j.spare, Move: true, Balance: true, Bytes: length}
	to := m.target(s, &t, *from)
	if to == nil {
		return false
	}
	t.Device, t.Server = to.Device, to.Server
	t.Sources = pl.sources(s, &j, &t)
	if !pl.startRebuild(t) {
		m.waits = true
		return false
	}
	from.Holds, to.Holds = from.Holds-length, to.Holds+length
	if m.busy(t.Server) {
		m.targets = slices.DeleteFunc(m.targets, func(f Fill) bool { return f.Server == t.Server })
	}
	pl.p.balance.begin(&t)
	return true
}

// target chooses a shard's new device among the targets. It must still be emptier
// than the source after the move, and be no closer to the segment's other shards in failure domains.
// target returns nil if no device qualifies.
func (m *mover) target(s *state.Segment, t *Rebuild, from Fill) *Fill {
	below := m.goal.Mean
	if m.pl.p.balance.round.anyPair {
		below = from.share() - BalanceGoal
	} else if from.share() <= m.goal.Mean+BalanceGoal/2 {
		below -= BalanceGoal / 2 // the source is near the mean, so move only to devices that are well below it
	}
	from.Holds -= t.Bytes
	m.suitable = m.suitable[:0]
	crowding := m.pl.p.domains.crowding(s, from.Tier, t.Shard)
	now := crowding(from.Device)
	for _, f := range m.targets {
		before := f.share()
		f.Holds += t.Bytes
		if before < below && f.share() <= from.share() && crowding(f.Device)&^now == 0 {
			m.suitable = append(m.suitable, f.Device)
		}
	}
	if len(m.suitable) == 0 {
		return nil
	}
	req := m.substitution(s, t)
	req.Keep, req.Tier, req.Only = t.Old.Device, from.Tier, m.suitable
	device, err := m.placerNow().Substitute(req, rand.NewPCG(uint64(t.Segment), uint64(t.Shard)<<32+uint64(m.pl.failures(*t))))
	if err != nil {
		return nil
	}
	return &m.targets[slices.IndexFunc(m.targets, func(f Fill) bool { return f.Device == device })]
}
