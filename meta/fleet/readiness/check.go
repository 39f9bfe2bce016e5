package readiness

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"strake/internal/layout"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// oldSweepTime is the time that a server of release 0.6.0 gets to report its missing shards. It begins to look for
// them 5 s after its start, and does not say when it has finished.
const oldSweepTime = 10 * time.Second

// Step is something that a device must show.
type Step uint8

// The steps, in their order.
const (
	Control   Step = iota // the leader reaches it at the control address
	Data                  // another chunk server reaches its server at the data address
	Inventory             // its server reports its missing shards
	OldSweep              // in place of Inventory, oldSweepTime passes
)

// Wait describes a device that is not ready.
type Wait struct {
	Server  *state.Server
	Device  layout.DeviceID
	Step    Step
	Failure string // why the last attempt at Control or Data failed; may be empty
	Overdue bool   // the wait has lasted longer than a healthy server needs
}

// Condition says what the device waits for. The subject of the clause is its server.
func (w Wait) Condition() string {
	switch w.Step {
	case Control:
		return "it has been reached at its control address " + w.Server.ControlAddress
	case Data:
		return "it has been reached at its data address " + w.Server.DataAddress
	case Inventory:
		return fmt.Sprintf("it has reported any missing shards of device %d", w.Device)
	}
	return fmt.Sprintf("it has had %s to report any missing shards, because it runs an older release", layout.DurationText(oldSweepTime))
}

// progress is the result of the checks of a server so far. The zero value means that there was none.
type progress struct {
	step        Step // the first that some device has not passed
	failure     string
	probes      int  // attempts at Data
	dataReached bool // Data has been passed
	// ready holds, for each device that is ready, the applied index at that time. An older view may lack the
	// marks of its missing shards, so the device is not ready in it. The map is replaced, and never changed.
	ready map[layout.DeviceID]uint64
}

// waits lists a server's devices that are neither ready nor down.
func (p *progress) waits(view *state.View, srv *state.Server) (list []Wait) {
	for _, id := range srv.Devices {
		if index, ready := p.ready[id]; ready && index <= view.Applied() {
			continue
		}
		if d, _ := view.Device(id); d.State != state.DeviceDown && d.State != state.DeviceDead {
			list = append(list, Wait{Server: srv, Device: id, Step: p.step, Failure: p.failure})
		}
	}
	return list
}

// check takes a server through as many steps as it passes. since is the time of its first heartbeat.
func (t *Tracker) check(ctx context.Context, view *state.View, srv *state.Server, p progress, since time.Time) progress {
	devices, err := t.reachControl(ctx, view, srv)
	if err != nil {
		p.step, p.failure = Control, wire.Bounded(err.Error())
		return p
	}
	if !p.dataReached {
		err := t.reachData(ctx, view, srv, t.witness(view, srv, p.probes))
		p.probes++
		if err != nil {
			p.step, p.failure = Data, wire.Bounded(err.Error())
			return p
		}
	}
	p.step, p.failure, p.dataReached = Inventory, "", true
	ready := map[layout.DeviceID]uint64{}
	view = t.cfg.View() // This one has the effects of the reports that preceded the reply.
	for _, d := range devices {
		done := d.GetInventory().GetDone()
		if d.GetInventory() == nil {
			p.step, done = OldSweep, t.cfg.Runtime.Now().Sub(since) >= oldSweepTime
		}
		if done {
			t.cfg.Missing(view, d.GetInventory().GetUnfinalized())
			ready[layout.DeviceID(d.GetDevice())] = view.Applied()
		}
	}
	maps.Copy(ready, p.ready)
	p.ready = ready
	return p
}

// reachControl returns the status of a server's devices, if the registered process answers at its control address.
func (t *Tracker) reachControl(ctx context.Context, view *state.View, srv *state.Server) ([]*pb.DeviceStatus, error) {
	ctx, cancel := t.cfg.Runtime.WithTimeout(ctx, t.cfg.Timeout)
	defer cancel()
	reply, err := t.cfg.Status(ctx, view, srv.ID)
	if err != nil {
		return nil, err
	}
	if layout.ServerID(reply.GetServer()) != srv.ID {
		return nil, fmt.Errorf("chunk server %d answers there", reply.GetServer())
	}
	for _, status := range reply.GetDevices() {
		d, _ := view.Device(layout.DeviceID(status.GetDevice()))
		if d.Server == srv.ID && uint64(d.Incarnation) != status.GetIncarnation() {
			return nil, fmt.Errorf("incarnation %d of device %d answers there, not %d", status.GetIncarnation(), d.ID, d.Incarnation)
		}
	}
	return reply.GetDevices(), nil
}

// witness chooses the server that makes the nth probe of srv. The others take turns, because the fault may be the
// witness's own. A server that is alone probes itself.
func (t *Tracker) witness(view *state.View, srv *state.Server, n int) *state.Server {
	others := slices.DeleteFunc(view.Servers(), func(s state.Server) bool { return s.ID == srv.ID || !t.cfg.Alive.Present(s.ID) })
	if len(others) == 0 {
		return srv
	}
	return &others[(int(srv.ID)+n)%len(others)]
}

// reachData fails unless a witness reaches a server at its data address.
func (t *Tracker) reachData(ctx context.Context, view *state.View, srv, witness *state.Server) error {
	ctx, cancel := t.cfg.Runtime.WithTimeout(ctx, t.cfg.Timeout)
	defer cancel()
	result, err := t.cfg.Probe(ctx, witness, srv)
	switch outcome, answered := result.GetOutcome(), layout.ServerID(result.GetDataServer()); {
	case err != nil:
		return fmt.Errorf("ask chunk server %d to probe it: %w", witness.ID, err)
	case outcome == pb.Outcome_UNKNOWN:
		return fmt.Errorf("the probe of chunk server %d was refused or inconclusive", witness.ID)
	case outcome == pb.Outcome_NO_CONTROL:
		return fmt.Errorf("chunk server %d reaches it there, but not at its control address %s", witness.ID, srv.ControlAddress)
	case outcome != pb.Outcome_REACHED:
		return fmt.Errorf("chunk server %d cannot reach it", witness.ID)
	case answered == 0: // Release 0.6.0 does not identify the server.
		return nil
	case layout.CellID(result.GetDataCell()) != view.Cell().ID:
		return fmt.Errorf("a server of cell %x answers there", result.GetDataCell())
	case answered != srv.ID:
		return fmt.Errorf("chunk server %d answers there", answered)
	}
	return nil
}
