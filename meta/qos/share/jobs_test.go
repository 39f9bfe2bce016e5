package share

import (
	"fmt"
	"testing"
	"time"

	"strake/internal/layout"
	"strake/internal/qos"
	"strake/meta/state"
	"strake/proto/pb"
)

// jobCell is a cell whose server n has device n.
type jobCell struct {
	jobs
	t       testing.TB
	view    *state.View
	apply   func(state.Command)
	stopped layout.ServerID
}

func newJobCell(t testing.TB, servers int) *jobCell {
	c, machine, index := &jobCell{t: t}, state.New(), uint64(0)
	c.apply = func(command state.Command) {
		if index++; machine.Apply(index, command).Err != nil {
			t.Fatalf("%+v was refused", command)
		}
		c.view = machine.View()
	}
	c.apply(state.FormCell{Cell: 1})
	for i := range servers {
		c.apply(state.RegisterServer{UUID: layout.UUID{1, byte(i), byte(i >> 8)},
			Devices: []state.DeviceReport{{UUID: layout.UUID{2, byte(i), byte(i >> 8)}, Total: 1 << 30, Incarnation: 1, State: state.DeviceUp}}})
	}
	return c
}

func (c *jobCell) reserve(tenant, name string) state.Reservation {
	c.apply(state.Reserve{CapacityBytes: 1 << 40, Reservation: state.Reservation{Job: name, Tenant: tenant, Class: layout.ClassTraining, Bytes: 1600, TTLNs: int64(time.Hour)}})
	r, _ := c.view.Reservation(name)
	return r
}

func demandOf(r state.Reservation, device layout.DeviceID, bytes int64) *pb.JobDemand {
	key := &pb.JobKey{Class: uint32(r.Class), Tenant: uint32(layout.TenantOf(r.Tenant)), Id: uint64(qos.JobOf(r.Tenant, r.Job))}
	return &pb.JobDemand{Device: uint64(device), Key: key, Wanted: &pb.Rate{Bytes: bytes}, Served: &pb.Rate{Bytes: bytes}}
}

// beat sends a device's heartbeat, and returns the sum of its shares.
func (c *jobCell) beat(device layout.DeviceID, demands ...*pb.JobDemand) (bytes int64) {
	reply := &pb.HeartbeatReply{}
	c.heartbeat(c.view, []layout.DeviceID{device}, &pb.HeartbeatRequest{JobDemands: demands}, reply)
	for _, s := range reply.JobShares {
		bytes += s.Reservation.Bytes
	}
	return bytes
}

func (c *jobCell) tick() { c.divide(c.view, func(id layout.ServerID) bool { return id != c.stopped }) }

func TestAReservationFollowsItsJobAndItsTenantGetsTheRest(t *testing.T) {
	c := newJobCell(t, 3)
	r := c.reserve("acme", "acme/run")
	if c.tick(); c.unused(r) != r.Rate() || c.status(c.view, r).Bound {
		t.Errorf("before any I/O names the job, its tenant gets %v", c.unused(r))
	}
	var shares [3]int64
	for range 12 {
		shares = [3]int64{c.beat(1, demandOf(r, 1, 300), demandOf(r, 3, 9000)), c.beat(2, demandOf(r, 2, 100)), c.beat(3)}
		c.tick()
	}
	if shares[0]+shares[1] != 1600 || shares[0] < 1150 || shares[1] < 380 || shares[2] != 0 {
		t.Errorf("shares %v, want 1600 divided 3:1:0", shares)
	}
	if s := c.status(c.view, r); !s.Bound || s.Delivered.Bytes != 400 || c.unused(r).Bytes != 1200 {
		t.Errorf("%+v with %v unused, want 400 delivered and 1200 unused", s, c.unused(r))
	}
	c.stopped = 2
	if c.tick(); c.beat(1) != 1600 {
		t.Error("a stopped server keeps its share")
	}
	for range idleBeats {
		c.beat(1)
	}
	if c.tick(); c.beat(1) != 0 || c.unused(r) != r.Rate() || c.status(c.view, r) != (JobStatus{}) {
		t.Errorf("an idle job has %+v, and its tenant %v", c.status(c.view, r), c.unused(r))
	}
}

func TestStallTimeLastsAsLongAsTheReservation(t *testing.T) {
	c := newJobCell(t, 1)
	r := c.reserve("acme", "run")
	c.stalled(c.view, []*pb.JobStall{{Job: "run", StallNs: 1}, {Job: "acme/run", StallNs: 2}, {Job: "other/run", StallNs: 4}})
	c.apply(state.RenewReservation{ID: 1, Job: "run"})
	if got := c.status(c.view, r).Stall; got != 3 {
		t.Errorf("stalled for %v, want 3ns", got)
	}
	c.beat(1, demandOf(r, 1, 100))
	c.tick()
	c.apply(state.EndReservation{Job: "run"})
	r = c.reserve("acme", "run")
	if got := c.status(c.view, r); got != (JobStatus{}) || c.beat(1) != 0 {
		t.Errorf("a new reservation of the same name starts with %+v", got)
	}
}

// BenchmarkJobs is one second of a leader with 1,000 jobs that each use 100 of 1,000 devices.
func BenchmarkJobs(b *testing.B) {
	const n = 1000
	c, demands := newJobCell(b, n), [n + 1][]*pb.JobDemand{}
	for i := range n {
		r := c.reserve("acme", fmt.Sprint("job-", i))
		for k := range 100 {
			device := layout.DeviceID((i+k*7)%n + 1)
			demands[device] = append(demands[device], demandOf(r, device, 1<<20))
		}
	}
	for b.Loop() {
		for device := range layout.DeviceID(n) {
			c.beat(device+1, demands[device+1]...)
		}
		c.tick()
	}
}
