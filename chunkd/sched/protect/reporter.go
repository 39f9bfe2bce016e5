package protect

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"strake/chunkd/sched"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/internal/task"
	"strake/proto/pb"
)

const (
	reportTimeout = time.Second
	// ceilingTTL is how long ceilings stay in effect without a leader. It outlasts an election.
	ceilingTTL = 10 * time.Second
	// alarmInterval is how often the server checks for late requests between two reports.
	alarmInterval = qos.ReportInterval / 4
)

// Reporter sends the Counter's counts and the devices' load to the leader, and runs a local controller (see
// guard) for each protected class. It applies the rate limits from both to the schedulers: the leader's
// ceilings and the guards' allowances. Set the exported fields, and call Run.
type Reporter struct {
	Server  layout.ServerID
	Counter *Counter
	Devices []*sched.QoS
	Leader  pb.ObjectivesClient

	// mu guards the fields below.
	mu     sync.Mutex
	guards map[uint32]*guard // by protected class, including the idle ones
	active []uint32          // the protected classes that are in use
	meter  meter
	// answered is the creation time of the newest report that the leader has answered.
	answered time.Time
	applied  map[layout.Class]rate
}

// Run reports until ctx ends. It makes no calls while no protected class is in use.
// A report does not wait for the reply to the previous one, so the guards go on without a leader.
func (r *Reporter) Run(ctx context.Context) {
	var calls sync.WaitGroup
	defer calls.Wait()
	r.mu.Lock()
	r.guards = map[uint32]*guard{}
	r.mu.Unlock()
	for pause := qos.ReportInterval; task.Real.Sleep(ctx, pause) == nil; {
		now := time.Now()
		report, active := r.tick(now)
		if report != nil {
			calls.Go(func() { r.send(ctx, now, report) })
		}
		pause = qos.ReportInterval
		if active {
			pause = alarmInterval
		}
	}
}

// Forget drops the ceilings and allowances for a class whose objective is not enforced. The leader cannot
// withdraw them while that class is idle, and would adopt them when the objective is enforced again.
func (r *Reporter) Forget(class layout.Class) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if g := r.guards[uint32(class)]; g != nil {
		*g = guard{allowances: map[layout.Class]*allowance{}}
	}
}

// tick closes the reporting interval if its time is up or a guard must halve a rate, and returns the report
// for that interval. active means that a protected class is in use.
func (r *Reporter) tick(now time.Time) (report *pb.ReportLatencyRequest, active bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Sub(r.meter.at) < qos.ReportInterval && !r.shouldHalve() {
		return nil, true
	}
	defer r.apply()
	if len(r.active) == 0 { // No reports were sent, so no replies are overdue.
		r.answered = now
	}
	counts := r.Counter.take(now)
	r.setActive(counts)
	if len(counts) == 0 {
		r.meter = meter{}
		return nil, false
	}
	loads := r.meter.read(now, r.Devices)
	if loads != nil {
		r.stepGuards(counts, loads)
	}
	return r.newReport(counts, loads), true
}

func (r *Reporter) shouldHalve() bool {
	counts := r.Counter.peek()
	return slices.ContainsFunc(r.active, func(class uint32) bool { return r.guards[class].shouldHalve(counts) })
}

// setActive finds the protected classes that are in use, and disarms the guards of the others.
func (r *Reporter) setActive(counts []count) {
	r.active = r.active[:0]
	for _, n := range counts {
		class := uint32(n.class)
		if !slices.Contains(r.active, class) {
			r.active = append(r.active, class)
		}
		if r.guards[class] == nil {
			r.guards[class] = &guard{allowances: map[layout.Class]*allowance{}}
		}
	}
	for class, g := range r.guards {
		g.armed = g.armed && slices.Contains(r.active, class)
	}
}

// leaderless reports whether the leader has been unresponsive for so long that its ceilings have expired.
func (r *Reporter) leaderless() bool { return r.meter.at.Sub(r.answered) > ceilingTTL }

func (r *Reporter) stepGuards(counts []count, loads map[layout.Class]qos.Load) {
	for _, class := range r.active {
		g, maxSlowdown := r.guards[class], int64(qos.MaxSlowdown)
		if r.leaderless() { // Only the leader can detect that throttling does not help.
			g.ceilings, maxSlowdown = nil, qos.MaxUnconfirmedSlowdown
		}
		g.step(counts, loads, maxSlowdown)
	}
}

func (r *Reporter) newReport(counts []count, loads map[layout.Class]qos.Load) *pb.ReportLatencyRequest {
	report := &pb.ReportLatencyRequest{Server: uint64(r.Server)}
	for _, n := range counts {
		report.Counts = append(report.Counts, &pb.LatencyCount{Class: uint32(n.class), Tenant: uint32(n.tenant), ObjectiveNs: int64(n.objective),
			Requests: n.Requests, Late: n.Late, ClientLate: n.ClientLate})
	}
	for class, l := range loads {
		report.Loads = append(report.Loads, &pb.ClassLoad{Class: uint32(class), Work: l.Work, Busiest: l.Busiest, Throttled: l.Throttled, Written: l.Written})
	}
	for _, class := range r.active {
		report.Ceilings = append(report.Ceilings, r.guards[class].ceilings...)
	}
	return report
}

// send sends a report that was made at the given time, and applies the reply unless the reply to a later
// report has already arrived.
func (r *Reporter) send(ctx context.Context, made time.Time, report *pb.ReportLatencyRequest) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	reply, err := r.Leader.ReportLatency(ctx, report)
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil || made.Before(r.answered) { // The heartbeat loop already logs an outage.
		return
	}
	r.answered = made
	for _, n := range report.Counts {
		g := r.guards[n.Class]
		g.settings, g.ceilings = nil, nil
	}
	for _, settings := range reply.Guards {
		if g := r.guards[settings.Protected]; g != nil {
			g.settings = settings
		}
	}
	for _, ceiling := range reply.Ceilings {
		if g := r.guards[ceiling.Protected]; g != nil {
			g.ceilings = append(g.ceilings, ceiling)
		}
	}
	r.apply()
}

// apply gives the schedulers the rates that have changed. A class that is slowed to protect several other
// classes gets the lowest of their rates.
func (r *Reporter) apply() {
	rates := map[layout.Class]rate{}
	for _, class := range r.active {
		r.guards[class].restrict(rates)
	}
	either := maps.Clone(rates)
	maps.Copy(either, r.applied)
	for class := range either {
		if rates[class] == r.applied[class] {
			continue
		}
		for _, d := range r.Devices {
			d.SetWriteCeiling(class, rates[class].writes)
			d.SetCeiling(class, rates[class].work)
		}
	}
	r.applied = rates
}
