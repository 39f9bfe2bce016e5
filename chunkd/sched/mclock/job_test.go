package mclock

import (
	"testing"
	"time"

	"strake/internal/qos"
)

func jobOf(job qos.JobID) Key { return Key{1, one, job} }

// reading is a closed loop of small reads.
func reading(k Key, depth int) *load { return &load{Key: k, bytes: 4096, depth: depth} }

// withJobs returns a device of 1,000 operations a second on which job n+1 has reserved ops[n].
func withJobs(t *testing.T, ops []int64, loads ...*load) *disk {
	d := newDisk(t, Options{}, loads...).perOp(1000)
	for i, n := range ops {
		if err := d.core.SetFlow(0, jobOf(qos.JobID(i+1)), qos.Params{Reservation: qos.Rate{Ops: n}}); err != nil {
			t.Fatal(err)
		}
	}
	return d
}

func TestAJobGetsItsReservationAndAnEvenPartOfItsTenantsShare(t *testing.T) {
	a, b, greedy, other := reading(jobOf(1), 16), reading(jobOf(2), 16), reading(jobOf(0), 1000), reading(flowOf(one, 2), 1000)
	withJobs(t, []int64{500, 200}, a, b, greedy, other).warmed(time.Second, 4*time.Second)
	for l, want := range map[*load]float64{a: 550, b: 250, greedy: 50, other: 150} {
		within(t, "operations of "+l.String(), float64(l.ops)/4, want, 0.05)
	}
}

func TestJobsGiveTheirTenantNoWeight(t *testing.T) {
	other := reading(flowOf(one, 2), 16)
	withJobs(t, nil, reading(jobOf(1), 16), reading(jobOf(2), 16), reading(jobOf(3), 16), other).warmed(time.Second, 4*time.Second)
	within(t, "the other tenant's operations", float64(other.ops)/4, 500, 0.03)
}

func TestJobsShareTheirTenantsLimit(t *testing.T) {
	a, b, rest := reading(jobOf(1), 16), reading(jobOf(2), 16), reading(jobOf(0), 16)
	d := withJobs(t, []int64{200, 100}, a, b, rest)
	d.set(one, qos.Params{Limit: qos.Rate{Ops: 450}})
	d.warmed(time.Second, 4*time.Second)
	within(t, "the tenant's operations", float64(a.ops+b.ops+rest.ops)/4, 450, 0.03)
	within(t, "the first job's", float64(a.ops)/4, 250, 0.05)
	if got := d.core.Restraint(d.now, a.Key); got != Throttled {
		t.Errorf("the job's restraint is %d, want its tenant's, %d", got, Throttled)
	}
}

func TestAReservationAboveTheLimitLeavesLittleDebt(t *testing.T) {
	job, rest := reading(jobOf(1), 16), reading(jobOf(0), 16)
	job.until = 10 * time.Second
	d := withJobs(t, []int64{500}, job, rest)
	d.set(one, qos.Params{Limit: qos.Rate{Ops: 100}})
	d.warmed(job.until+2*jobDebt, 2*time.Second)
	within(t, "operations after the job has ended", float64(rest.ops)/2, 100, 0.05)
}

func TestAnOvercommittedJobDoesNotStarveItsTenant(t *testing.T) {
	rest := reading(jobOf(0), 16)
	withJobs(t, []int64{5000}, reading(jobOf(1), 64), rest).warmed(time.Second, 4*time.Second)
	within(t, "the tenant's other operations", float64(rest.ops)/4, 1000/floorShare/2, 0.2)
}

func TestAJobHasItsOwnQueueAndGate(t *testing.T) {
	c := New(Options{FlowDepth: 1, GateBytes: 4 * mib})
	for _, job := range []qos.JobID{0, 1} {
		request := func() *Request { return &Request{Tenant: 1, Class: one, Job: job, Write: true, Bytes: 4 * mib} }
		if first, second := c.Enqueue(0, request()), c.Enqueue(0, request()); first != nil || second == nil {
			t.Errorf("job %d: a queue for one request answers %v and %v", job, first, second)
		}
		first, _ := c.Admit(0, request())
		if second, _ := c.Admit(0, request()); !first || second {
			t.Errorf("job %d: a gate for one request admits %v and %v", job, first, second)
		}
	}
	s := c.Stats()
	if f := s.Flows[0]; len(s.Flows) != 1 || f.Waiting != 2 || f.AtGate != 2 || f.HeldBytes != 8*mib || f.Refused != 2 {
		t.Errorf("%d flows, the first with %+v; want one that includes the job", len(s.Flows), f)
	}
	if want := (JobStats{Key: jobOf(1), Waiting: qos.Rate{Bytes: 8 * mib, Ops: 2}}); len(s.Jobs) != 1 || s.Jobs[0] != want {
		t.Errorf("jobs %+v, want %+v", s.Jobs, want)
	}
}

func TestIdleJobsAreEvicted(t *testing.T) {
	old, next := reading(jobOf(1), 1), reading(jobOf(2), 1)
	old.until, next.from = time.Second, jobIdle+2*time.Second
	d := withJobs(t, nil, old, next)
	d.run(next.from + time.Second)
	if s := d.core.Stats(); len(s.Jobs) != 1 || s.Jobs[0].Key != next.Key || int64(s.Flows[0].Reads) != old.ops+next.ops {
		t.Errorf("jobs %+v, want only the second, and the reads of both in the tenant's flow", s.Jobs)
	}
}

func TestHitsCountForAJobAndItsTenantButNotAsDeviceIO(t *testing.T) {
	c, hit := New(Options{Flows: 4}), qos.Rate{Bytes: 4096, Ops: 1}
	c.Hit(0, jobOf(1), hit)
	c.Hit(2*jobIdle, jobOf(1), hit)
	c.Hit(2*jobIdle, jobOf(2), hit)       // a new job does not take the first for idle
	c.Hit(2*jobIdle, Key{2, one, 3}, hit) // no room for it and its tenant
	s := c.Stats()
	if f := s.Flows[0]; len(s.Flows) != 1 || f.Hits != (qos.Rate{Bytes: 3 * 4096, Ops: 3}) || f.Reads != 0 || f.DeviceTime != 0 || s.Refused != 0 {
		t.Errorf("%d flows, %d refusals; the first flow has hits %v and %d reads", len(s.Flows), s.Refused, f.Hits, f.Reads)
	}
	if want := (JobStats{Key: jobOf(1), Hits: hit.Plus(hit)}); len(s.Jobs) != 2 || s.Jobs[0] != want {
		t.Errorf("jobs %+v, want two, the first %+v", s.Jobs, want)
	}
}
