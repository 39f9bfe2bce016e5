package reconcile

import (
	"fmt"
	"math/rand"
	"slices"
	"testing"
	"time"

	"strake/internal/layout"
	"strake/meta/state"
)

// racked is a world with one volume at 4+2. Server n has device n, and is in rack (n-1)/3.
type racked struct {
	*world
	volume layout.VolumeID
	epoch  layout.Epoch
}

func newRacked(t *testing.T, servers int) *racked {
	w := &racked{world: newWorld(t, DefaultLimits(), 0)}
	for n := range byte(servers) {
		w.must(state.RegisterServer{UUID: layout.UUID{n + 1}, Domain: fmt.Sprintf("z/r%d/h%d", n/3, n),
			Devices: []state.DeviceReport{{UUID: layout.UUID{1, n + 1}, Total: 1 << 40, Incarnation: 1}}})
	}
	w.volume = w.must(state.CreateVolume{ID: w.next(), Name: "v", SizeBytes: 1 << 20, Geometry: layout.Geometry{K: 4, M: 2}}).Volume
	w.epoch = w.must(state.AcquireLease{ID: w.next(), Session: w.session, Volume: state.VolumeRef{ID: w.volume}}).Epoch
	return w
}

func (w *racked) open(devices ...layout.DeviceID) layout.SegmentID {
	s := w.allocate(w.volume, devices...)
	w.must(state.OpenSegments{Segments: []layout.SegmentID{s}})
	return s
}

func (w *racked) seal(s layout.SegmentID) {
	w.must(state.SealSegments{Volume: w.volume, Epoch: w.epoch, Seals: []state.Seal{w.sealed(s, 1)}})
	w.must(state.MarkFinalized{Segments: []layout.SegmentID{s}})
}

// beyondCap counts the shards that must move until no rack has more than two of a segment.
func (w *racked) beyondCap() (n int) {
	for s := range w.state.View().AllOfVolume(w.volume) {
		inRack := map[layout.DeviceID]int{}
		for _, p := range s.Placements {
			inRack[(p.Device-1)/3]++
		}
		for _, shards := range inRack {
			n += max(0, shards-2)
		}
	}
	return n
}

func TestSegmentsThatIgnoreRacksMoveIntoPlaceWithTheFewestMovesUnlessPaused(t *testing.T) {
	w, rnd := newRacked(t, 9), rand.New(rand.NewSource(1))
	for range 20 {
		var devices []layout.DeviceID
		for _, i := range rnd.Perm(9)[:6] {
			devices = append(devices, layout.DeviceID(i+1))
		}
		w.seal(w.open(devices...))
	}
	paused, needed := true, w.beyondCap()
	w.planner.MovesPaused = func(*state.View) bool { return paused }
	if n := w.moves(); n != 0 || needed < 10 {
		t.Fatalf("%d of %d shards have moved during the pause", n, needed)
	}
	paused = false
	if n := w.moves(); n != needed || w.beyondCap() != 0 {
		t.Errorf("%d moves for %d shards, and %d are left", n, needed, w.beyondCap())
	}
}

func TestAnOpenSegmentFromAnOutageIsVacatedOnceAndThenMoved(t *testing.T) {
	w := newRacked(t, 9)
	s := w.open(1, 2, 3, 4, 5, 6)
	w.open(1, 2, 4, 5, 7, 8)
	var vacated []layout.SegmentID
	w.planner.Vacate = func(_ *state.View, id layout.SegmentID) { vacated = append(vacated, id) }
	if n := w.moves(); n != 0 || !slices.Equal(vacated, []layout.SegmentID{s}) {
		t.Fatalf("%d moves, and the writer was asked to seal %v; want none, and segment %d", n, vacated, s)
	}
	w.seal(s)
	if n := w.moves(); n != 2 || w.beyondCap() != 0 {
		t.Errorf("%d moves have left %d shards beyond the cap", n, w.beyondCap())
	}
}

func TestNothingMovesIfNoRackCanBeSurvived(t *testing.T) {
	w := newRacked(t, 7) // Its third rack has one server.
	w.seal(w.open(1, 2, 3, 4, 5, 6))
	if n := w.moves(); n != 0 {
		t.Errorf("%d moves", n)
	}
}

func TestALostShardIsRebuiltInItsRackUnlessThatWouldDelayIt(t *testing.T) {
	w := newRacked(t, 9)
	const segments = 12
	for range segments {
		w.seal(w.open(1, 2, 4, 5, 7, 8))
	}
	w.moves()
	w.must(state.ChangeDevices{Devices: []layout.DeviceID{1}, Change: state.RemoveDevice})
	var targets []layout.DeviceID
	tasks := w.planner.Plan(w.state.View(), w.now)
	for _, task := range tasks {
		if rebuild, ok := task.(Rebuild); ok {
			targets = append(targets, rebuild.Device)
		}
	}
	if len(targets) == 0 || targets[0] != 3 || slices.Max(targets) == 3 {
		t.Fatalf("the first rebuilds go to devices %v; want 3 while it has slots, and then others", targets)
	}
	for _, task := range tasks {
		w.do(task)
		w.planner.Done(task, true, w.now)
	}
	w.moves()
	if n := w.beyondCap(); n != 0 {
		t.Errorf("%d shards have stayed beyond the cap", n)
	}
}

func TestARebalanceExposesNoSegment(t *testing.T) {
	w := newRacked(t, 9)
	for range 6 {
		w.seal(w.open(1, 2, 4, 5, 7, 8))
	}
	for id := range layout.DeviceID(9) {
		w.planner.Holds(id+1, 1<<39)
	}
	w.planner.Holds(9, 0)
	w.planner.MovesPaused = func(*state.View) bool { return true }
	w.must(state.Rebalance{On: true})
	if n := w.moves(); n == 0 || w.beyondCap() != 0 {
		t.Errorf("%d moves have put %d shards beyond the cap", n, w.beyondCap())
	}
}

// A writer may avoid servers that the leader knows to be back, so no change of the cell announces such a segment.
func TestASegmentThatIsMisplacedInAHealthyCellMovesOnceItIsSealed(t *testing.T) {
	w := newRacked(t, 9)
	w.moves()
	s := w.open(1, 2, 3, 4, 5, 6)
	w.must(state.SealSegments{Volume: w.volume, Epoch: w.epoch, Seals: []state.Seal{w.sealed(s, 1)}})
	if n := w.moves(); n != 2 || w.beyondCap() != 0 {
		t.Errorf("%d moves have left %d shards beyond the cap", n, w.beyondCap())
	}
}

func TestADrainGoesOnWhenItsDeviceGoesDown(t *testing.T) {
	w := newRacked(t, 9)
	w.seal(w.open(1, 2, 4, 5, 7, 8))
	w.must(state.ChangeDevices{Devices: []layout.DeviceID{1}, Change: state.DrainDevice})
	w.must(state.UpdateDevices{Devices: []state.DeviceUpdate{{Device: 1, Total: 1 << 40, State: state.DeviceDown}}})
	if n := w.moves(); n != 1 || !w.state.View().Empty(1) {
		t.Errorf("%d moves, want the device's one shard", n)
	}
}

// A server that restarts in good order may be back before the planner has seen it down.
func TestAnIdleWriterIsAskedToLeaveASegmentThatIsMisplacedInAHealthyCell(t *testing.T) {
	w := newRacked(t, 9)
	var vacated []layout.SegmentID
	w.planner.Vacate = func(_ *state.View, id layout.SegmentID) { vacated = append(vacated, id) }
	w.moves()
	s := w.open(1, 2, 3, 4, 5, 6)
	for end := w.now + time.Minute; w.now < end; {
		w.moves()
	}
	if !slices.Contains(vacated, s) || len(vacated) > 2 {
		t.Errorf("in a minute, the writer was asked to seal %v; want segment %d once or twice", vacated, s)
	}
}
