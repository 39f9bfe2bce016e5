package chunkd

import (
	"testing"
	"time"

	"strake/chunkd/sched"
	"strake/chunkd/sched/mclock"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/proto/pb"
)

func TestAJobsDemandIsReportedAndItsShareEnds(t *testing.T) {
	s, _ := classedServer(t)
	c, key := newClasses(s, uncalibrated), mclock.Key{Tenant: 8, Class: layout.ClassTraining, Job: 5}
	c.report(&pb.HeartbeatRequest{}, time.Unix(100, 0))
	if err := s.Sched(1).Do(t.Context(), sched.Tag{Tenant: key.Tenant, Class: key.Class, Job: key.Job, Bytes: 8192}, func() {}); err != nil {
		t.Fatal(err)
	}
	busy, idle := &pb.HeartbeatRequest{}, &pb.HeartbeatRequest{}
	c.report(busy, time.Unix(102, 0))
	c.report(idle, time.Unix(103, 0))
	if d := busy.JobDemands; len(d) != 1 || jobKeyIn(d[0].Key) != key || d[0].Served.Bytes != 4096 || len(idle.JobDemands) != 0 {
		t.Fatalf("reported %v, and then %v", d, idle.JobDemands)
	}
	for _, shares := range [][]*pb.JobShare{{{Device: 1, Key: busy.JobDemands[0].Key, Reservation: &pb.Rate{Bytes: 9}}}, nil} {
		if err := c.learn(&pb.HeartbeatReply{JobShares: shares}); err != nil || len(c.jobs.set) != len(shares) {
			t.Errorf("after %v the device has %v (%v)", shares, c.jobs.set, err)
		}
	}
}

func TestATenantsLimitCapsTheSumOfItsReservations(t *testing.T) {
	jobs := []jobShare{{reservation: qos.Rate{Bytes: 500}}, {reservation: qos.Rate{Ops: 7}}}
	p := withinTenantLimit(qos.Params{Reservation: qos.Rate{Bytes: 500}}, jobs, qos.Rate{Bytes: 1000})
	got := [3]qos.Rate{p.Reservation, jobs[0].reservation, jobs[1].reservation}
	if want := [3]qos.Rate{{Bytes: 250}, {Bytes: 250}, {Bytes: 500, Ops: 7}}; got != want || p.Limit.Bytes != 1000 {
		t.Errorf("got %v with a limit of %v, want %v", got, p.Limit, want)
	}
}
