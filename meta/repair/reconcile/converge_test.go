package reconcile

import (
	"flag"
	"fmt"
	"maps"
	"math/bits"
	"math/rand"
	"slices"
	"testing"
	"time"

	"strake/internal/layout"
	"strake/meta/placement"
	"strake/meta/placement/topology"
	"strake/meta/state"
)

var convergeSeeds = flag.Int64("converge.seeds", 20, "the cells of TestPlacementConvergesOnceFaultsStop")

var fourPlusTwo = layout.Geometry{K: 4, M: 2}

func TestPlacementConvergesOnceFaultsStop(t *testing.T) {
	for seed := range *convergeSeeds {
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			rnd := rand.New(rand.NewSource(seed))
			g := []layout.Geometry{{K: 2, M: 1}, {K: 2, M: 2}, fourPlusTwo, fourPlusTwo}[rnd.Intn(4)]
			m := newModel(t, rnd, g, randomMachines(rnd, g))
			m.onTick = m.checkClaims
			percent := uint64(20 + rnd.Intn(65))
			t.Logf("%v, %d %% full, on %v", g, percent, m.machines)
			m.fill(percent)
			m.busy = true
			for range 1 + rnd.Intn(3) {
				m.suffer(percent)
			}
			beforeCalm := m.state.View().LastSegment()
			m.run(time.Minute)
			m.checkSurvival(beforeCalm)
			m.settle()
			m.checkSurvival(m.state.View().LastSegment())
			m.checkBalance()
			m.followAdvice()
		})
	}
}

// randomMachines draws a cell with a few more servers than a segment has shards. In half of the cells all racks are alike.
func randomMachines(rnd *rand.Rand, g layout.Geometry) (list []machine) {
	for len(list) <= g.Shards() || len(list) > 12 {
		list = nil
		zones, alike, hosts, servers := 1+2*(rnd.Intn(4)/3), rnd.Intn(2) == 0, 1+rnd.Intn(4), 1+rnd.Intn(4)/3
		for rack := range 1 + rnd.Intn(6) {
			if !alike {
				hosts, servers = 1+rnd.Intn(4), 1+rnd.Intn(6)/4
			}
			for n := range hosts * servers {
				sizes := []uint64{64}
				if !alike {
					sizes = [][]uint64{{64}, {64}, {48}, {96}, {48, 48}}[rnd.Intn(5)]
				}
				list = append(list, machine{path: pathOf(rack%zones, rack, n/servers), sizes: sizes})
			}
		}
	}
	return list
}

// suffer puts the cell through one fault, and ends it. Only a drain that has finished may stay.
func (m *model) suffer(percent uint64) {
	n, lasts := m.rnd.Intn(len(m.machines)), time.Duration(4+m.rnd.Intn(30))*time.Second
	switch m.rnd.Intn(6) {
	case 0:
		m.avoided = []layout.ServerID{layout.ServerID(n + 1), layout.ServerID(m.rnd.Intn(len(m.machines)) + 1)}
		m.run(lasts)
		m.avoided = nil
	case 1:
		m.change(n, state.DrainDevice)
		m.run(lasts)
		server, _ := m.state.View().Server(layout.ServerID(n + 1))
		holds := slices.ContainsFunc(server.Devices, func(id layout.DeviceID) bool { return !m.state.View().Empty(id) })
		if holds || percent > 60 || len(m.inService()) < m.geometry.Shards() || m.rnd.Intn(2) == 0 {
			m.change(n, state.UndrainDevice)
		}
	default:
		m.stop([]int{0, 1, 1, 2}[m.rnd.Intn(4)], n)
		m.run(lasts)
		m.startAll()
	}
	if m.rnd.Intn(4) == 0 {
		m.electLeader()
	}
	m.run(time.Duration(m.rnd.Intn(5)) * time.Second)
}

// checkClaims fails if the planner says that segments are being moved while nothing moves.
func (m *model) checkClaims() {
	for l := range topology.Host + 1 {
		if m.planner.Obstacle(m.state.View(), l, m.now).Reason == Moving && m.now > m.lastMove+stillMoving {
			m.t.Fatalf("at %v, segments are said to move for their %vs, but the last move ended at %v", m.now, l, m.lastMove)
		}
	}
}

// settle lets the writers fall idle, and fails unless the moves then stop.
func (m *model) settle() {
	m.busy = false
	m.run(80 * time.Second)
	before, last := m.moves, m.state.View().LastSegment()
	m.run(40 * time.Second)
	if m.moves > before || m.state.View().LastSegment() > last {
		m.t.Fatalf("long after the faults, %d more shards have moved, and %d segments were replaced", m.moves-before, m.state.View().LastSegment()-last)
	}
}

func (m *model) inService() (machines []int) {
	for _, d := range m.cluster().Devices {
		if d.State == state.DeviceUp && !slices.Contains(machines, int(d.Server)-1) {
			machines = append(machines, int(d.Server)-1)
		}
	}
	return machines
}

// survival ranks a set of machines. From the highest bit down, it says whether they survive the loss of a zone, a rack
// and a host, and then whether they survive that of as many zones, racks and hosts as there is parity.
func (m *model) survival(machines []int) (rank int) {
	for _, allowed := range []int{int(m.geometry.M), 1} {
		for level := range 3 {
			rank <<= 1
			if !slices.ContainsFunc(machines, func(n int) bool { return m.beside(machines, level, n) > allowed }) {
				rank++
			}
		}
	}
	return rank
}

// beside counts the machines of a list that are in the same domain as machine n.
func (m *model) beside(machines []int, level, n int) (count int) {
	for _, other := range machines {
		if m.machines[other].path[level] == m.machines[n].path[level] {
			count++
		}
	}
	return count
}

// best tries every set of the machines in service, and returns the highest survival for each number of shards.
func (m *model) best() map[int]int {
	best, all := map[int]int{}, m.inService()
	for set := range uint(1) << len(all) {
		if n := bits.OnesCount(set); n <= m.geometry.Shards() {
			var chosen []int
			for i := range all {
				if set>>i&1 == 1 {
					chosen = append(chosen, all[i])
				}
			}
			best[n] = max(best[n], m.survival(chosen))
		}
	}
	return best
}

func (m *model) machinesOf(s *state.Segment) (machines []int) {
	for _, p := range s.Placements {
		machines = append(machines, m.machineOf(p.Device))
	}
	return machines
}

// shortOfBest returns, for each segment that could survive more, the bits of survival that it lacks.
func (m *model) shortOfBest() map[layout.SegmentID]int {
	short, best := map[layout.SegmentID]int{}, m.best()
	for _, s := range m.segments() {
		if lacks := best[len(s.Placements)] &^ m.survival(m.machinesOf(s)); lacks != 0 {
			short[s.ID] = lacks
		}
	}
	return short
}

// checkSurvival fails if a segment up to the given one survives less than it would in a cell without faults.
func (m *model) checkSurvival(last layout.SegmentID) {
	short := m.shortOfBest()
	maps.DeleteFunc(short, func(id layout.SegmentID, _ int) bool { return id > last })
	if len(short) > 0 && m.fitsWithoutFaults() {
		m.t.Fatalf("at %v, these segments lack survival: %v; devices: %+v", m.now, short, m.cluster().Devices)
	}
}

// fitsWithoutFaults reports whether an empty cell of the same devices would give the best survival to a tenth more data.
func (m *model) fitsWithoutFaults() bool {
	cluster, best := m.cluster(), m.best()[m.geometry.Shards()]
	var shards uint64
	for i := range cluster.Devices {
		shards += cluster.Devices[i].Used / modelShard
		cluster.Devices[i].Used = 0
	}
	placer := placement.New(cluster)
	for range shards * 11 / 10 / uint64(m.geometry.Shards()) {
		devices, g, err := placer.Place(placement.Request{Geometry: m.geometry, ShardLength: modelShard}, m.rnd)
		var machines []int
		for _, id := range devices {
			machines = append(machines, m.machineOf(id))
		}
		if err != nil || g != m.geometry || m.survival(machines) < best {
			return false
		}
	}
	return true
}

// checkBalance fails if a shard could move to a much emptier device without coming closer to its segment's others.
func (m *model) checkBalance() {
	devices := m.cluster().Devices
	permille := func(d *placement.Device) uint64 { return d.Used * 1000 / d.Total }
	for _, s := range m.segments() {
		for at, p := range s.Placements {
			from := &devices[slices.IndexFunc(devices, func(d placement.Device) bool { return d.ID == p.Device })]
			others := slices.Delete(m.machinesOf(s), at, at+1)
			for _, to := range devices {
				n := int(to.Server) - 1
				harmless := s.State == state.Finalized && to.State == state.DeviceUp && !slices.Contains(others, n)
				for level := range 3 {
					harmless = harmless && m.beside(others, level, n) <= m.beside(others, level, int(from.Server)-1)
				}
				if harmless && permille(from) > permille(&to)+BalanceStart+1 {
					m.t.Fatalf("segment %d could move from %+v to %+v", s.ID, *from, to)
				}
			}
		}
	}
}

// followAdvice adds drives where the planner asks for them, until every segment survives the domains that it could.
func (m *model) followAdvice() {
	const mostSteps = 6
	for step := 0; ; step++ {
		var lacking int
		for _, lacks := range m.shortOfBest() {
			lacking |= lacks >> 3
		}
		if lacking == 0 {
			return
		}
		l := topology.Level(3 - bits.Len(uint(lacking)))
		o := m.planner.Obstacle(m.state.View(), l, m.now)
		if o.Reason != NoRoom || step == mostSteps {
			m.t.Fatalf("after %d steps, segments do not survive a %v, and the obstacle is %+v; devices: %+v", step, l, o, m.cluster().Devices)
		}
		for n := range m.machines {
			if mc := &m.machines[n]; slices.Contains(mc.path[:], o.Full.Path) {
				mc.sizes = append(slices.Clone(mc.sizes), 96)
				m.start(n)
			}
		}
		m.settle()
	}
}

// room returns the shards that fit on the devices that are up.
func (m *model) room() (shards uint64) {
	for _, d := range m.cluster().Devices {
		if m.up(d.Server) {
			shards += d.Space().Room() / modelShard
		}
	}
	return shards
}

func TestARebuildLeavesRoomForWritersUntilTheRackIsReplaced(t *testing.T) {
	m := newModel(t, rand.New(rand.NewSource(1)), fourPlusTwo, inRacks(3, 3, 3))
	m.fill(75)
	before, tenth := m.room(), uint64(9*75/10)
	m.stop(1, 0)
	m.run(time.Minute)
	if room := m.room(); room < tenth || room >= before*2/3 || !m.planner.LeavesRoom() {
		t.Fatalf("the rebuild has left room for %d shards; want some rebuilt, and room for %d", room, tenth)
	}
	for n := range 3 {
		m.change(n, state.RemoveDevice)
	}
	m.run(time.Minute)
	if room := m.room(); room > 0 || m.planner.LeavesRoom() {
		t.Errorf("the rack is gone for good, and the rebuild has left room for %d shards", room)
	}
}

func TestARebuildFinishesIfItFitsOrOnlyOneServerIsDown(t *testing.T) {
	for _, c := range []struct {
		percent uint64
		level   int
	}{{percent: 58, level: 1}, {percent: 83, level: 2}} {
		m := newModel(t, rand.New(rand.NewSource(1)), fourPlusTwo, inRacks(3, 3, 3))
		m.fill(c.percent)
		m.stop(c.level, 0)
		m.run(time.Minute)
		if totals, _ := m.planner.Progress(); totals.Shards > 0 || !m.state.View().Empty(1) {
			t.Errorf("%d %% full: %d shards are still lost", c.percent, totals.Shards)
		}
	}
}

func TestShardsLeaveAHostThatHasMoreThanParityCovers(t *testing.T) {
	machines := inRacks(9)
	for n := range machines {
		machines[n].path = pathOf(0, 0, n/3)
	}
	m := newModel(t, rand.New(rand.NewSource(1)), fourPlusTwo, machines)
	m.avoided = []layout.ServerID{1, 2, 3}
	m.fill(5)
	m.run(10 * time.Second)
	if short := m.shortOfBest(); len(short) > 0 || m.moves == 0 {
		t.Errorf("after %d moves, these segments do not survive a host: %v", m.moves, short)
	}
}

func TestASettledCellIsMostlyLeftAlone(t *testing.T) {
	for name, racks := range map[string][]int{"all in place": {3, 3, 3}, "a small rack is full": {5, 5, 2}} {
		m := newModel(t, rand.New(rand.NewSource(1)), fourPlusTwo, inRacks(racks...))
		m.planner.limits.Scan = 50 // The cell's segments then take many plans, like those of a large one.
		m.fill(70)
		m.run(2 * time.Minute)
		ticks, scanning, before := 0, 0, m.moves
		m.onTick = func() {
			ticks++
			if len(m.planner.search.pass.queue) > 0 && m.planner.search.pass.whole {
				scanning++
			}
		}
		m.run(2 * time.Minute)
		if scanning == 0 || 3*scanning > ticks || m.moves > before {
			t.Errorf("%s: %d of %d plans have scanned all segments, and %d shards have moved", name, scanning, ticks, m.moves-before)
		}
	}
}
