package reconcile

import (
	"runtime"
	"testing"
	"time"

	"strake/internal/layout"
	"strake/meta/placement"
	"strake/meta/state"
)

// uneven is a world of n servers of 100 MB each, of which the first three hold
// many segments.
func uneven(t *testing.T, n, segments int) *world {
	w := &world{t: t, state: state.New(), planner: New(DefaultLimits())}
	w.must(state.FormCell{Cell: 1})
	for i := range n {
		w.must(state.RegisterServer{UUID: layout.UUID{byte(i + 1)}, Devices: []state.DeviceReport{{UUID: layout.UUID{1, byte(i + 1)}, Total: 100_000_000, Incarnation: 1}}})
	}
	w.newSession()
	v := w.create("v")
	for i := range segments {
		s := w.allocate(v, layout.DeviceID(1+i%3), layout.DeviceID(1+(i+1)%3))
		w.must(state.OpenSegments{Segments: []layout.SegmentID{s}})
		seal := w.sealed(s, 1)
		for j := range seal.Shards {
			seal.Shards[j].Length = 2_048_000
		}
		vol, _ := w.state.View().Volume(v)
		w.must(state.SealSegments{Volume: v, Epoch: vol.Epoch, Seals: []state.Seal{seal}})
	}
	w.must(state.MarkFinalized{Segments: w.segments()})
	return w
}

func (w *world) segments() (ids []layout.SegmentID) {
	for _, d := range w.state.View().Devices() {
		page, _ := w.state.View().SegmentsOnDevice(d.ID, 0, 0)
		for i := range page {
			if page[i].Placements[0].Device == d.ID {
				ids = append(ids, page[i].ID)
			}
		}
	}
	return ids
}

// tellHolds is a round of heartbeats: each device says what lies on it.
func (w *world) tellHolds() {
	for _, d := range w.state.View().Devices() {
		page, _ := w.state.View().SegmentsOnDevice(d.ID, 0, 0)
		w.planner.Holds(d.ID, uint64(len(page))*2_048_000)
	}
}

// rounds plans until no rebalance goes on, and gives how many moves were made and
// what the end's reason was. Tasks are carried out a plan late, like real ones.
func (w *world) rounds(fails func(n int) bool) (moves int, why string) {
	var running []Task
	for range 2000 {
		w.now += time.Second
		w.hearAll()
		w.planner.Kept(w.session, w.now)
		w.tellHolds()
		next := w.planner.Plan(w.state.View(), w.now)
		for _, task := range running {
			if r, ok := task.(Rebuild); ok {
				moves++
				if fails != nil && fails(moves) {
					w.planner.Done(task, false, w.now)
					continue
				}
				if !r.Balance || !r.Move {
					w.t.Fatalf("not a move of the rebalance: %+v", r)
				}
			}
			w.do(task)
			w.planner.Done(task, true, w.now)
		}
		running = next
		for _, task := range next {
			if e, ok := task.(EndRebalance); ok {
				why = e.Why
			}
		}
		if w.state.View().Cell().Rebalancing == 0 {
			return moves, why
		}
	}
	w.t.Fatalf("the rebalance goes on: %+v", w.planner.Fills(w.state.View()))
	return 0, ""
}

func (w *world) spread() int64 {
	w.hearAll()
	w.tellHolds()
	return BalanceOf(w.planner.Fills(w.state.View())).Spread
}

// TestARebalanceEvensDevicesOutAndEnds, with every third move failing, and through a
// change of the leader.
func TestARebalanceEvensDevicesOutAndEnds(t *testing.T) {
	w := uneven(t, 5, 45) // 45 segments of 2: 61 % on three devices, two empty
	if spread := w.spread(); spread < 500 {
		t.Fatalf("spread %d at the beginning", spread)
	}
	if tasks := w.planner.Plan(w.state.View(), w.now); len(tasks) != 0 {
		t.Fatalf("nobody asked for %v", show(tasks))
	}
	w.must(state.Rebalance{ID: w.next(), On: true})
	changed := false
	moves, why := w.rounds(func(n int) bool {
		if n == 10 && !changed { // its tasks are lost with it
			changed = true
			w.planner = New(DefaultLimits())
			w.hearAll()
			w.tellHolds()
		}
		return n%3 == 0
	})
	if spread := w.spread(); spread > BalanceGoal || moves < 30 || moves > 120 {
		t.Errorf("spread %d after %d moves", spread, moves)
	}
	if why != "devices are even" {
		t.Errorf("ended: %s", why)
	}
}

// TestARebalanceEndsWhereNothingCanMove: each of the two servers holds a shard of
// the only segment, which is open besides.
func TestARebalanceEndsWhereNothingCanMove(t *testing.T) {
	w := newWorld(t, DefaultLimits(), 2)
	v := w.create("v")
	w.must(state.OpenSegments{Segments: []layout.SegmentID{w.allocate(v, 1, 2)}})
	w.hearAll()
	w.planner.Holds(1, 1<<39)
	w.planner.Holds(2, 1<<30)
	w.must(state.Rebalance{ID: w.next(), On: true})
	for range 5 {
		w.now += time.Second
		w.hearAll()
		w.planner.Kept(w.session, w.now)
		for _, task := range w.planner.Plan(w.state.View(), w.now) {
			w.do(task)
			w.planner.Done(task, true, w.now)
		}
	}
	if w.state.View().Cell().Rebalancing != 0 {
		t.Error("it goes on for ever")
	}
}

func TestNoShardGoesToADeviceThatOtherFilesFill(t *testing.T) {
	w := uneven(t, 5, 30)
	w.must(state.ChangeDevices{ID: w.next(), Devices: []layout.DeviceID{1}, Change: state.RemoveDevice})
	w.hearAll()
	w.planner.Figures(4, placement.Figures{Other: 99_000_000})
	to := map[layout.DeviceID]int{}
	for _, task := range w.planner.Plan(w.state.View(), w.now) {
		if r, ok := task.(Rebuild); ok {
			to[r.Device]++
		}
	}
	if to[4] > 0 || to[5] == 0 {
		t.Errorf("rebuilds by device: %v; want none on 4, some on 5", to)
	}
}

// TestARebalanceWaitsForAServerThatIsAwayAMoment: the others are even without it.
func TestARebalanceWaitsForAServerThatIsAwayAMoment(t *testing.T) {
	for name, seconds := range map[string]int{"not heard by a new leader yet": 2, "down": 20} {
		t.Run(name, func(t *testing.T) {
			w := uneven(t, 4, 45)
			w.must(state.Rebalance{ID: w.next(), On: true})
			for id := range layout.DeviceID(3) {
				w.planner.Holds(id+1, 30*2_048_000)
			}
			if seconds > 2 {
				w.tellHolds()
			}
			if tasks := w.live(seconds, func(t Task) bool { _, is := t.(Rebuild); return is }, 1, 2, 3); w.state.View().Cell().Rebalancing == 0 {
				t.Fatalf("it has ended: %s", show(tasks[len(tasks)-1:]))
			}
			w.must(state.SetServerState{Server: 4, Up: true})
			if _, why := w.rounds(nil); w.spread() > BalanceGoal {
				t.Errorf("ended with a spread of %d: %s", w.spread(), why)
			}
		})
	}
}

func TestARebalanceLeavesTheOtherTierAlone(t *testing.T) {
	w := uneven(t, 4, 45)
	w.must(state.RegisterServer{UUID: layout.UUID{5}, Devices: []state.DeviceReport{{UUID: layout.UUID{1, 5}, Total: 100_000_000, Incarnation: 1, Tier: layout.Warm}}})
	w.must(state.Rebalance{ID: w.next(), On: true})
	if moves, why := w.rounds(nil); moves == 0 || why != "devices are even" || !w.state.View().Empty(5) {
		t.Errorf("%d moves, ended because %s; fills %+v", moves, why, w.planner.Fills(w.state.View()))
	}
}

// Heartbeats wait while the leader plans, so a plan must not read all devices for each move.
func TestARebalanceOfALargeCellKeepsNewServersBusyAtLittleCost(t *testing.T) {
	const old, added, segments = 16, 24, 300
	w := newWorld(t, DefaultLimits(), 0)
	w.grow(old + added)
	full := old * state.MaxServerDevices
	w.stored(segments, func(i int) []layout.DeviceID {
		return []layout.DeviceID{layout.DeviceID(1 + i), layout.DeviceID(101 + i), layout.DeviceID(201 + i)}
	})
	w.hearAll()
	devices := w.state.View().Devices()
	for _, d := range devices {
		if w.planner.Holds(d.ID, 0); int(d.ID) <= full {
			w.planner.Holds(d.ID, d.Total/2)
		}
	}
	w.must(state.Rebalance{ID: w.next(), On: true})
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	tasks := w.planner.Plan(w.state.View(), w.now)
	runtime.ReadMemStats(&after)
	to := map[layout.ServerID]int{}
	for _, task := range tasks {
		if r, ok := task.(Rebuild); ok && r.Balance {
			to[r.Server]++
		}
	}
	for id := layout.ServerID(old + 1); id <= old+added; id++ {
		if to[id] != w.planner.limits.PerTarget || len(to) != added {
			t.Fatalf("moves by server: %v, want %d to each new one", to, w.planner.limits.PerTarget)
		}
	}
	if bytes := int(after.TotalAlloc-before.TotalAlloc) / len(devices); bytes > 8<<10 {
		t.Errorf("the plan allocates %d bytes for each device", bytes)
	}
}
