package fleet

import (
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/layout"
	"strake/internal/task"
	"strake/meta/state"
)

// TestWhatADrainedDeviceSaysIsRecorded: that it went down, and its figures; but not
// that it is up, which would end the drain.
func TestWhatADrainedDeviceSaysIsRecorded(t *testing.T) {
	s := state.New()
	for i, c := range []state.Command{
		state.FormCell{Cell: 1},
		state.RegisterServer{UUID: layout.UUID{1}, Devices: []state.DeviceReport{{UUID: layout.UUID{2}, Total: 1 << 30, Incarnation: 1}}},
		state.ChangeDevices{Devices: []layout.DeviceID{1}, Change: state.DrainDevice},
	} {
		if r := s.Apply(uint64(i+1), c); r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	l := NewLiveness(task.Real, time.Second)
	for _, c := range []struct {
		said    state.DeviceUpdate
		records bool
	}{
		{state.DeviceUpdate{Device: 1, Total: 1 << 30, State: state.DeviceUp}, false},
		{state.DeviceUpdate{Device: 1, Total: 1 << 30, State: state.DeviceLimping}, false},
		{state.DeviceUpdate{Device: 1, Total: 1 << 30, State: state.DeviceDown}, true},
		{state.DeviceUpdate{Device: 1, Total: 1 << 30, Used: 1 << 29, State: state.DeviceUp}, true},
	} {
		l.Report(1, []DeviceStats{{DeviceUpdate: c.said}})
		if got := l.Changed(s.View(), func(*state.Device) (bool, string) { return false, "" }, 8); (len(got) == 1) != c.records {
			t.Errorf("said %+v, recorded %+v", c.said, got)
		}
	}
}

// A server can register between the reading of the state and that of its liveness. It then seems to be up at its old address.
func TestAwaitEndsWithAStateThatHasEveryServerThatWasHeard(t *testing.T) {
	for _, lacks := range []bool{false, true} {
		s, l := state.New(), NewLiveness(task.Real, time.Hour)
		s.Apply(1, state.FormCell{Cell: 1})
		register := func(index uint64, address string) {
			devices := []state.DeviceReport{{UUID: layout.UUID{2}, Total: 1 << 30, Incarnation: layout.Incarnation(index)}}
			if r := s.Apply(index, state.RegisterServer{UUID: layout.UUID{1}, DataAddress: address, Devices: devices}); r.Err != nil {
				t.Fatal(r.Err)
			}
		}
		register(2, "old")
		var last state.Server
		l.Await(t.Context(), s.View, func(view *state.View) bool {
			if !l.Up(1) {
				register(3, "new")
				l.Report(1, nil)
			}
			last, _ = view.Server(1)
			return lacks
		})
		if last.DataAddress != "new" {
			t.Errorf("with the answer %v, the wait ended with the address %q", lacks, last.DataAddress)
		}
	}
}

func TestAStoppedServerIsGoneUntilItReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewLiveness(task.Real, time.Second)
		expect := func(after string, want bool) {
			t.Helper()
			if l.Up(1) != want || l.Present(1) != want {
				t.Errorf("after %s: up %v and present %v, want %v", after, l.Up(1), l.Present(1), want)
			}
		}
		l.Stopped(1)
		expect("the stop", false)
		l.Report(1, nil)
		expect("a heartbeat that was in flight", false)
		l.Restarted(1)
		expect("the registration", true)
		l.Stopped(1)
		time.Sleep(time.Second)
		l.Report(1, nil)
		expect("heartbeats that outlast a delayed report of a stop", true)
	})
}
