package chunkd

import (
	"strake/chunkd/sched/mclock"
	"strake/chunkd/server"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/proto/pb"
)

// jobs reports the demand of jobs to the metadata leader, and applies the reservation shares in its reply to
// the schedulers. Only the heartbeat goroutine uses it.
type jobs struct {
	served map[layout.DeviceID]map[mclock.Key]workTotals // totals at the last heartbeat
	set    map[jobOn]qos.Rate                            // reservations that the schedulers have
}

// jobOn is a job's work on a device.
type jobOn struct {
	device layout.DeviceID
	key    mclock.Key
}

// jobShare is a device's part of a job's reservation.
type jobShare struct {
	jobOn
	reservation qos.Rate
}

// demands lists the jobs that had work on a device in the seconds since the last call.
func (j *jobs) demands(d server.DeviceStats, seconds float64) (list []*pb.JobDemand) {
	totals := make(map[mclock.Key]workTotals, len(d.Jobs))
	for _, s := range d.Jobs {
		if s.Job == qos.ServiceJob {
			continue
		}
		totals[s.Key] = workTotals{served: s.Served, hits: s.Hits, waiting: s.Waiting}
		if served, hits, wanted := totals[s.Key].since(j.served[d.Device][s.Key], seconds); !wanted.IsZero() || !hits.IsZero() {
			key := &pb.JobKey{Class: uint32(s.Class), Tenant: uint32(s.Tenant), Id: uint64(s.Job)}
			list = append(list, &pb.JobDemand{Device: uint64(d.Device), Key: key, Served: rateOut(served.Plus(hits)), Wanted: rateOut(wanted)})
		}
	}
	if j.served == nil {
		j.served = map[layout.DeviceID]map[mclock.Key]workTotals{}
	}
	j.served[d.Device] = totals
	return list
}

// apply sets the shares that have changed, and resets the flows of jobs that no longer have a share.
func (j *jobs) apply(plane *server.Server, shares map[workOn][]jobShare) error {
	want := map[jobOn]qos.Rate{}
	for _, list := range shares {
		for _, s := range list {
			want[s.jobOn] = s.reservation
		}
	}
	for k := range j.set {
		if _, ok := want[k]; !ok {
			plane.ResetFlow(k.device, k.key)
			delete(j.set, k)
		}
	}
	if j.set == nil {
		j.set = map[jobOn]qos.Rate{}
	}
	for k, reservation := range want {
		if j.set[k] == reservation {
			continue
		}
		if err := plane.SetFlow(k.device, k.key, qos.Params{Reservation: reservation}); err != nil {
			return err
		}
		j.set[k] = reservation
	}
	return nil
}

func jobKeyIn(k *pb.JobKey) mclock.Key {
	return mclock.Key{Class: layout.Class(k.GetClass()), Tenant: layout.TenantID(k.GetTenant()), Job: qos.JobID(k.GetId())}
}

func reservedJobs(list []*pb.JobKey) map[mclock.Key]bool {
	reserved := make(map[mclock.Key]bool, len(list))
	for _, k := range list {
		reserved[jobKeyIn(k)] = true
	}
	return reserved
}

// jobSharesIn groups shares by device, class and tenant.
func jobSharesIn(list []*pb.JobShare) map[workOn][]jobShare {
	shares := map[workOn][]jobShare{}
	for _, s := range list {
		on := jobOn{layout.DeviceID(s.Device), jobKeyIn(s.Key)}
		tenant := workOn{on.device, on.key.Class, on.key.Tenant}
		shares[tenant] = append(shares[tenant], jobShare{on, rateIn(s.Reservation)})
	}
	return shares
}
