package share

import (
	"math"
	"sync"
	"time"

	"strake/internal/layout"
	"strake/internal/qos"
	"strake/meta/qos/share/regulate"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

const (
	// idleBeats is how many heartbeats a job keeps its share of a device without using it.
	idleBeats = 10
	// unusedSteps is the resolution of the unused part of a reservation. A finer one would
	// change the tenant's shares on every device every second.
	unusedSteps = 16
	// maxStall bounds one report, in nanoseconds.
	maxStall = uint64(366 * 24 * time.Hour)
)

// jobs is the soft state of the jobs that have reservations. Its size, and the work of a tick,
// grow with the pairs of a job and a device that it uses, not with the cell or its clients.
type jobs struct {
	mu sync.Mutex
	jobTables
}

// jobTables are guarded by jobs.mu.
type jobTables struct {
	version uint64 // the QoSChanged that the next four fields reflect
	keys    []*pb.JobKey
	byKey   map[jobKey]*job
	byID    map[partID]*job
	byName  map[string]*job

	uses    map[layout.DeviceID]map[*job]*use
	boosted []*job // jobs that get a share of every device; at most maxBoosted
}

// partID names a reservation's part in one class.
type partID struct {
	id    state.ReservationID
	class layout.Class
}

type jobKey struct {
	claimant
	id qos.JobID
}

type job struct {
	key   *pb.JobKey // immutable, as replies share it
	first state.ReservationID
	rate  qos.Rate // zero once the reservation has ended
	stall time.Duration
	boost regulate.Boost

	// The sums over its devices at the last tick.
	devices int
	served  qos.Rate
	load    load
}

// use is a job's work on one device.
type use struct {
	served qos.Rate // in the last heartbeat
	recent usage
	share  qos.Rate
	idle   int // heartbeats since it was reported
}

func (t *jobs) reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.jobTables = jobTables{}
}

// follow updates the tables if the reservations have changed.
func (t *jobTables) follow(view *state.View) {
	if view.QoSChanged() <= t.version {
		return
	}
	was, last := t.byKey, state.ReservationID(0)
	for _, j := range was {
		j.rate = qos.Rate{}
	}
	t.version, t.keys = view.QoSChanged(), nil
	t.byKey, t.byID, t.byName = map[jobKey]*job{}, map[partID]*job{}, map[string]*job{}
	for _, r := range view.ReservationsByClass() {
		k := jobKey{claimant{r.Class, layout.TenantOf(r.Tenant)}, qos.JobOf(r.Tenant, r.Job)}
		j := t.byKey[k] // "name" and "tenant/name" are one job
		if j == nil {
			j = was[k]
			if j == nil || j.first != r.ID {
				j = &job{key: &pb.JobKey{Class: uint32(k.class), Tenant: uint32(k.tenant), Id: uint64(k.id)}, first: r.ID}
			}
			t.byKey[k], t.keys = j, append(t.keys, j.key)
		}
		j.rate = j.rate.Plus(r.Rate())
		t.byID[partID{r.ID, r.Class}] = j
		if r.ID == last {
			continue // stall time belongs to the first part
		}
		t.byName[qos.JobName(r.Tenant, r.Job)], last = j, r.ID
		if t.byName[r.Job] == nil {
			t.byName[r.Job] = j
		}
	}
}

// heartbeat records the demand on a server's own devices, and adds their shares to the reply.
// reply.QosVersion must be set.
func (t *jobs) heartbeat(view *state.View, own []layout.DeviceID, r *pb.HeartbeatRequest, reply *pb.HeartbeatReply) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.follow(view)
	if reply.QosVersion != r.GetQosVersion() {
		reply.Jobs = t.keys
	}
	demands := map[layout.DeviceID][]*pb.JobDemand{}
	for _, d := range r.GetJobDemands() {
		demands[layout.DeviceID(d.GetDevice())] = append(demands[layout.DeviceID(d.GetDevice())], d)
	}
	add := func(device layout.DeviceID, j *job, share qos.Rate) {
		share = boosted(share, j.rate, j.boost)
		if !share.IsZero() {
			reply.JobShares = append(reply.JobShares, &pb.JobShare{Device: uint64(device), Key: j.key, Reservation: wire.RateOut(share)})
		}
	}
	for _, device := range own {
		t.recordDemand(device, demands[device])
		for j, u := range t.uses[device] {
			add(device, j, u.share)
		}
		for _, j := range t.boosted {
			if t.uses[device][j] == nil {
				add(device, j, qos.Rate{})
			}
		}
	}
}

// recordDemand takes one device's report, which leaves out the jobs that were idle.
func (t *jobTables) recordDemand(device layout.DeviceID, demands []*pb.JobDemand) {
	for _, u := range t.uses[device] {
		u.idle++
	}
	for _, d := range demands {
		k := d.GetKey()
		if j := t.byKey[jobKey{claimant{layout.Class(k.GetClass()), layout.TenantID(k.GetTenant())}, qos.JobID(k.GetId())}]; j != nil {
			u := t.useOf(device, j)
			u.recent, u.served, u.idle = u.recent.toward(d.GetWanted(), d.GetServed()), wire.RateIn(d.GetServed()), 0
		}
	}
	for j, u := range t.uses[device] {
		if u.idle > idleBeats || j.rate.IsZero() {
			delete(t.uses[device], j)
		} else if u.idle > 0 {
			u.recent, u.served = u.recent.toward(nil, nil), qos.Rate{}
		}
	}
}

func (t *jobTables) useOf(device layout.DeviceID, j *job) *use {
	if t.uses == nil {
		t.uses = map[layout.DeviceID]map[*job]*use{}
	}
	if t.uses[device] == nil {
		t.uses[device] = map[*job]*use{}
	}
	if t.uses[device][j] == nil {
		t.uses[device][j] = &use{}
	}
	return t.uses[device][j]
}

// divide divides each job's reservation among the devices that it uses, by its demand.
func (t *jobs) divide(view *state.View, up func(layout.ServerID) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.follow(view)
	byJob := map[*job][]*use{}
	for id, uses := range t.uses {
		if d, ok := view.Device(id); len(uses) == 0 || !ok || d.State == state.DeviceDead || d.State == state.DeviceDown || !up(d.Server) {
			delete(t.uses, id)
			continue
		}
		for j, u := range uses {
			byJob[j] = append(byJob[j], u)
		}
	}
	for _, j := range t.byKey {
		j.divide(byJob[j])
	}
}

func (j *job) divide(uses []*use) {
	j.devices, j.served, j.load = len(uses), qos.Rate{}, load{}
	wanted := make([]qos.Rate, len(uses))
	for i, u := range uses {
		wanted[i], j.served = u.recent.wanted, j.served.Plus(u.served)
		j.load.add(u.recent)
	}
	for i, share := range j.rate.Divide(wanted) {
		uses[i].share = share
	}
}

// unused returns the part of a reservation that its job does not ask for. That is all of it
// if the job's clients do not tag their I/O with it, or if the chunk servers do not support jobs.
func (t *jobs) unused(r state.Reservation) qos.Rate {
	t.mu.Lock()
	defer t.mu.Unlock()
	j := t.byID[partID{r.ID, r.Class}]
	if j == nil {
		return r.Rate()
	}
	used := func(wanted, reserved int64) float64 {
		if reserved == 0 {
			return 0
		}
		return min(1, float64(wanted)/float64(reserved))
	}
	steps := unusedSteps - int64(math.Ceil(unusedSteps*max(used(j.load.wanted.Bytes, j.rate.Bytes), used(j.load.wanted.Ops, j.rate.Ops))))
	part := func(n int64) int64 { return (n*steps + unusedSteps - 1) / unusedSteps } // round up, as 0 would mean unset
	return qos.Rate{Bytes: part(r.Bytes), Ops: part(r.Ops)}
}

// JobStatus is what the leader knows of a reservation's job.
type JobStatus struct {
	Bound     bool // recent I/O was tagged with the job
	Delivered qos.Rate
	Stall     time.Duration // reported in this term
}

// Job returns the status of a reservation's job.
func (ctl *Controller) Job(view *state.View, r state.Reservation) JobStatus {
	return ctl.jobs.status(view, r)
}

func (t *jobs) status(view *state.View, r state.Reservation) JobStatus {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.follow(view)
	if j := t.byID[partID{r.ID, r.Class}]; j != nil {
		return JobStatus{j.devices > 0, j.served, j.stall}
	}
	return JobStatus{}
}

// Stalled adds to the stall time of jobs. It ignores those without a reservation.
func (ctl *Controller) Stalled(stalls []*pb.JobStall) {
	if len(stalls) > 0 {
		ctl.jobs.stalled(ctl.store.View(), stalls)
	}
}

func (t *jobs) stalled(view *state.View, stalls []*pb.JobStall) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.follow(view)
	for _, s := range stalls[:min(len(stalls), state.MaxReservations)] {
		if j := t.byName[s.GetJob()]; j != nil {
			j.stall += min(time.Duration(min(s.GetStallNs(), maxStall)), math.MaxInt64-j.stall)
		}
	}
}
