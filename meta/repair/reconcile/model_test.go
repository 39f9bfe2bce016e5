package reconcile

import (
	"fmt"
	"math/rand"
	"slices"
	"testing"
	"time"

	"strake/internal/layout"
	"strake/meta/placement"
	"strake/meta/state"
)

const (
	modelShard = 1 << 20
	modelTick  = 500 * time.Millisecond
)

// machine is a chunk server of a model. Machine n is server n+1.
type machine struct {
	path    [3]string // its zone, rack and host, each with the wider ones before it
	sizes   []uint64  // of its devices, in shards
	stopped bool
}

// model runs the real state machine, planner and placement for a cell whose chunk servers only count bytes. Each segment
// is a volume of its own, so a writer overwrites data by removing an old volume.
type model struct {
	*world
	rnd      *rand.Rand
	machines []machine
	geometry layout.Geometry

	stored  []layout.VolumeID  // the volumes that are sealed
	open    []layout.SegmentID // one for each writer; 0 while it has none
	vacated map[layout.SegmentID]bool
	avoided []layout.ServerID // the servers that the writers suspect
	busy    bool              // the writers overwrite data

	running  []Task // tasks end one tick after their plan
	moves    int
	lastMove time.Duration // when a move was last running
	onTick   func()
}

func newModel(t *testing.T, rnd *rand.Rand, g layout.Geometry, machines []machine) *model {
	m := &model{world: newWorld(t, DefaultLimits(), 0), rnd: rnd, machines: machines, geometry: g, open: make([]layout.SegmentID, 3), vacated: map[layout.SegmentID]bool{}}
	m.unchecked = true
	m.electLeader()
	for n := range machines {
		m.start(n)
	}
	return m
}

// inRacks returns machines with one device of 100 shards, in racks of the given sizes.
func inRacks(racks ...int) (list []machine) {
	for rack, hosts := range racks {
		for host := range hosts {
			list = append(list, machine{path: pathOf(0, rack, host), sizes: []uint64{100}})
		}
	}
	return list
}

func pathOf(zone, rack, host int) [3]string {
	return [3]string{fmt.Sprint("z", zone), fmt.Sprintf("z%d/r%d", zone, rack), fmt.Sprintf("z%d/r%d/h%d", zone, rack, host)}
}

func (m *model) electLeader() {
	limits := DefaultLimits()
	limits.RebuildAfter = 10 * time.Second
	m.planner, m.running = New(limits), nil
	m.planner.Vacate = func(_ *state.View, id layout.SegmentID) { m.vacated[id] = true }
}

func (m *model) start(n int) {
	c := state.RegisterServer{UUID: layout.UUID{byte(n + 1)}, Domain: m.machines[n].path[2]}
	for i, size := range m.machines[n].sizes {
		c.Devices = append(c.Devices, state.DeviceReport{UUID: layout.UUID{byte(i + 1), byte(n + 1)}, Total: size * modelShard, Incarnation: layout.Incarnation(m.next())})
	}
	m.must(c)
	m.machines[n].stopped = false
}

func (m *model) change(n int, change state.DeviceChange) {
	server, _ := m.state.View().Server(layout.ServerID(n + 1))
	m.must(state.ChangeDevices{ID: m.next(), Devices: server.Devices, Change: change})
}

func (m *model) up(id layout.ServerID) bool { return !m.machines[id-1].stopped }

func (m *model) machineOf(id layout.DeviceID) int {
	d, _ := m.state.View().Device(id)
	return int(d.Server) - 1
}

func (m *model) segments() (list []*state.Segment) {
	view := m.state.View()
	for _, id := range view.VolumeIDs() {
		list = slices.AppendSeq(list, view.AllOfVolume(id))
	}
	return list
}

// cluster returns the devices that are not dead, with what they hold.
func (m *model) cluster() placement.Cluster {
	used := map[layout.DeviceID]uint64{}
	for _, s := range m.segments() {
		for _, p := range s.Placements {
			used[p.Device] += modelShard
		}
	}
	return placement.Of(m.state.View(), m.up, func(id layout.DeviceID) (placement.Figures, bool) { return placement.Figures{Used: used[id]}, true })
}

// fill writes until the given percentage of the cell is used.
func (m *model) fill(percent uint64) {
	var shards uint64
	for _, mc := range m.machines {
		for _, size := range mc.sizes {
			shards += size
		}
	}
	placer := placement.New(m.cluster())
	for range shards * percent / 100 / uint64(m.geometry.Shards()) {
		m.seal(m.openSegment(placer))
	}
	m.run(2 * time.Second)
}

// openSegment returns 0 if the cell takes no segment.
func (m *model) openSegment(placer *placement.Placer) layout.SegmentID {
	devices, g, err := placer.Place(placement.Request{Geometry: m.geometry, ShardLength: modelShard, AvoidServers: m.avoided}, m.rnd)
	if err != nil {
		return 0
	}
	created := m.apply(state.CreateVolume{ID: m.next(), Name: fmt.Sprint("v", m.id), SizeBytes: 1 << 20, Geometry: m.geometry})
	if created.Err != nil { // Too many servers are dead.
		return 0
	}
	v := created.Volume
	epoch := m.must(state.AcquireLease{ID: m.next(), Session: m.session, Volume: state.VolumeRef{ID: v}}).Epoch
	ids := m.must(state.AllocateSegments{ID: m.next(), Session: m.session, Volume: v, Epoch: epoch, Count: 1,
		Placed: []state.PlacedSegment{{Geometry: g, ShardLength: modelShard, Devices: devices}}}).Segments
	m.must(state.OpenSegments{Segments: ids})
	return ids[0]
}

func (m *model) seal(id layout.SegmentID) {
	s, exists := m.state.View().Segment(id)
	if !exists {
		return
	}
	seal := m.sealed(id, 1)
	for i := range seal.Shards {
		seal.Shards[i].Length = modelShard
	}
	m.must(state.SealSegments{Volume: s.Volume, Epoch: s.Epoch, Seals: []state.Seal{seal}})
	m.must(state.ReleaseLease{Session: m.session, Volume: s.Volume, Epoch: s.Epoch, LastSeq: seal.Last})
	m.stored = append(m.stored, s.Volume)
}

// write lets each writer replace its open segment: often if it is busy, and otherwise when it has to.
func (m *model) write() {
	for i, id := range m.open {
		s, _ := m.state.View().Segment(id)
		mustLeave := slices.ContainsFunc(s.Placements, func(p state.Placement) bool {
			d, _ := m.state.View().Device(p.Device)
			return !m.up(d.Server) || isEmptying(&d)
		})
		if !mustLeave && !m.vacated[id] && !(m.busy && m.rnd.Intn(12) == 0) {
			continue
		}
		m.seal(id)
		if id != 0 {
			old := m.rnd.Intn(len(m.stored))
			m.must(state.RemoveVolume{ID: m.next(), Volume: state.VolumeRef{ID: m.stored[old]}, Now: true})
			m.stored = slices.Delete(m.stored, old, old+1)
		}
		m.open[i] = m.openSegment(placement.New(m.cluster()))
	}
}

// run lets time pass. Heartbeats come at every other tick, so the planner's figures lag as real ones do.
func (m *model) run(d time.Duration) {
	for end := m.now + d; m.now < end; {
		m.now += modelTick
		m.planner.Kept(m.session, m.now)
		if m.now%(2*modelTick) == 0 {
			m.heartbeats()
		}
		for _, task := range m.running {
			m.finish(task)
		}
		m.write()
		m.running = m.planner.Plan(m.state.View(), m.now)
		for _, task := range m.running {
			if r, is := task.(Rebuild); is && r.Move {
				m.moves, m.lastMove = m.moves+1, m.now+modelTick
			}
		}
		if m.onTick != nil {
			m.onTick()
		}
	}
}

func (m *model) heartbeats() {
	for _, s := range m.state.View().Servers() {
		if m.up(s.ID) {
			m.planner.Heard(s.ID, m.now)
		}
	}
	for _, d := range m.cluster().Devices {
		if m.up(d.Server) {
			m.planner.Holds(d.ID, d.Used)
			m.planner.Figures(d.ID, placement.Figures{Used: d.Used})
		}
	}
}

func (m *model) finish(task Task) {
	r, isRebuild := task.(Rebuild)
	ok := !isRebuild || m.up(r.Server)
	if _, isClean := task.(Clean); ok && !isClean {
		m.do(task)
	}
	m.planner.Done(task, ok, m.now)
}

// stop stops the machines of the domain that holds machine n. The levels are those of path.
func (m *model) stop(level, n int) {
	for i := range m.machines {
		if m.machines[i].path[level] == m.machines[n].path[level] {
			m.machines[i].stopped = true
		}
	}
}

func (m *model) startAll() {
	for n := range m.machines {
		if m.machines[n].stopped {
			m.start(n)
		}
	}
}
