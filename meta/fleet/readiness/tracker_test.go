package readiness

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/layout"
	"strake/internal/task"
	"strake/meta/consensus"
	"strake/meta/consensus/consensustest"
	"strake/meta/fleet"
	"strake/meta/state"
	"strake/proto/pb"
)

// world is a cell of three servers, in which server 1 gives the answers that a test sets.
type world struct {
	*Tracker
	t       *testing.T
	store   *consensus.Store
	device  *pb.DeviceStatus
	probe   *pb.Result
	cutOff  layout.ServerID // a witness that reaches no server
	running func()          // is called during each check
}

func inWorld(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, store: consensustest.New(t, 3), running: func() {}}
		d, _ := w.store.View().Device(1)
		w.device = &pb.DeviceStatus{Device: 1, Incarnation: uint64(d.Incarnation), Inventory: &pb.Inventory{Done: true}}
		w.probe = &pb.Result{Outcome: pb.Outcome_REACHED, DataCell: uint64(w.store.View().Cell().ID), DataServer: 1}
		w.Tracker = New(Config{Runtime: task.Real, View: w.store.View, Alive: fleet.NewLiveness(task.Real, time.Hour), Timeout: 3 * time.Second,
			Status: func(context.Context, *state.View, layout.ServerID) (*pb.ChunkStatusReply, error) {
				w.running()
				return &pb.ChunkStatusReply{Server: 1, Devices: []*pb.DeviceStatus{w.device}}, nil
			},
			Probe: func(_ context.Context, witness, _ *state.Server) (*pb.Result, error) {
				if witness.ID == w.cutOff {
					return &pb.Result{Outcome: pb.Outcome_NO_ANSWER}, nil
				}
				return w.probe, nil
			},
			Missing: func(*state.View, []*pb.ShardRef) {}})
		go w.Run(t.Context())
		test(w)
	})
}

// heartbeat sends server 1's heartbeat, and waits for the check.
func (w *world) heartbeat() {
	srv, _ := w.store.View().Server(1)
	w.Heartbeat(w.store.View(), &srv)
	synctest.Wait()
}

// register registers server 1 again, in its next incarnation.
func (w *world) register() {
	srv, _ := w.store.View().Server(1)
	d, _ := w.store.View().Device(1)
	err := w.store.Do(w.t.Context(), state.RegisterServer{UUID: srv.UUID, Devices: []state.DeviceReport{{UUID: d.UUID, Incarnation: d.Incarnation + 1}}})
	if err != nil {
		w.t.Error(err)
	}
}

func (w *world) expectWait(step Step, overdue bool) {
	w.t.Helper()
	if got := w.Waits(w.store.View())[0]; got.Device != 1 || got.Step != step || got.Overdue != overdue {
		w.t.Errorf("the first wait is %+v, want device 1 at step %d, overdue %v", got, step, overdue)
	}
}

func (w *world) expectReady() {
	w.t.Helper()
	if got := w.Waits(w.store.View())[0]; got.Device == 1 {
		w.t.Errorf("device 1 still waits: %+v", got)
	}
}

func TestADeviceWaitsForItsInventory(t *testing.T) {
	inWorld(t, func(w *world) {
		w.device.Inventory.Done = false
		w.heartbeat()
		w.expectWait(Inventory, false)
		time.Sleep(time.Minute)
		w.heartbeat()
		w.expectWait(Inventory, true)
		w.device.Inventory.Done = true
		time.Sleep(time.Minute)
		w.heartbeat()
		w.expectReady()
	})
}

func TestAServerOfTheLastReleaseCountsOnceItsSweepIsDue(t *testing.T) {
	inWorld(t, func(w *world) {
		w.device.Inventory, w.probe = nil, &pb.Result{Outcome: pb.Outcome_REACHED}
		w.heartbeat()
		w.expectWait(OldSweep, false)
		time.Sleep(oldSweepTime + time.Second)
		w.expectWait(OldSweep, false)
		w.heartbeat()
		w.expectReady()
	})
}

func TestReadinessEndsWithTheRegistrationAndWithTheTerm(t *testing.T) {
	inWorld(t, func(w *world) {
		w.heartbeat()
		w.expectReady()
		w.Begin()
		w.expectWait(Control, false)
		w.running = w.register
		w.heartbeat() // The former process answers the check, and the next one registers meanwhile.
		w.expectWait(Control, false)
		w.running = func() {}
		w.heartbeat() // The former process still answers.
		w.expectWait(Control, false)
		w.device.Incarnation++
		w.heartbeat()
		w.expectReady()
	})
}

func TestADeviceIsNotReadyInAViewFromBeforeItsReports(t *testing.T) {
	inWorld(t, func(w *world) {
		before := w.store.View()
		if err := w.store.Do(t.Context(), state.CreateVolume{ID: 99, Name: "later", SizeBytes: 1 << 20}); err != nil {
			w.t.Fatal(err)
		}
		w.heartbeat()
		w.expectReady()
		if w.Waits(before)[0].Device != 1 {
			w.t.Error("device 1 is ready in the earlier view")
		}
	})
}

func TestAWitnessThatIsCutOffDelaysAServerByOneHeartbeatAtMost(t *testing.T) {
	for _, cutOff := range []layout.ServerID{2, 3} {
		inWorld(t, func(w *world) {
			w.cutOff = cutOff
			w.heartbeat()
			w.heartbeat()
			w.expectReady()
		})
	}
}

func TestAServerOfAnotherCellAtTheDataAddressDoesNotCount(t *testing.T) {
	inWorld(t, func(w *world) {
		w.probe.DataCell++
		w.heartbeat()
		w.expectWait(Data, false)
	})
}
