package protect

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"strake/chunkd/sched"
	"strake/chunkd/sched/mclock"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/internal/task"
	"strake/proto/pb"
)

const (
	reportTimeout = time.Second
	// ceilingTTL is how long ceilings hold without a leader. It outlasts an election.
	ceilingTTL = 10 * time.Second
)

// Reporter connects a Counter and the schedulers to the leader. Set the exported fields, and call Run.
type Reporter struct {
	Server  layout.ServerID
	Counter *Counter
	Devices []*sched.QoS
	Leader  pb.ObjectivesClient

	totals             map[deviceFlow]total // nil while no protected class is in use
	measured, answered time.Time
	ceilings           []*pb.Ceiling
}

type deviceFlow struct {
	device int
	key    mclock.Key
}

type total struct {
	served    qos.Rate
	throttled time.Duration
}

// Run reports until ctx ends. It makes no calls while no protected class is in use.
func (r *Reporter) Run(ctx context.Context) {
	for task.Real.Sleep(ctx, qos.ReportInterval) == nil {
		if counts := r.Counter.take(); len(counts) > 0 {
			r.report(ctx, counts)
		} else if r.totals != nil {
			r.totals = nil
			r.apply(nil)
		}
	}
}

func (r *Reporter) report(ctx context.Context, counts []*pb.LatencyCount) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	reply, err := r.Leader.ReportLatency(ctx, &pb.ReportLatencyRequest{Server: uint64(r.Server), Counts: counts, Loads: r.loads(), Ceilings: r.ceilings})
	if err == nil {
		r.answered = time.Now()
		r.apply(reply.Ceilings)
	} else if time.Since(r.answered) > ceilingTTL { // heartbeats log the outage
		r.apply(nil)
	}
}

// loads returns the work of each class since the previous call.
func (r *Reporter) loads() []*pb.ClassLoad {
	before, seconds, loads := r.totals, time.Since(r.measured).Seconds(), map[layout.Class]*pb.ClassLoad{}
	r.totals, r.measured = map[deviceFlow]total{}, time.Now()
	for i, d := range r.Devices {
		for _, f := range d.Stats().Flows {
			key := deviceFlow{i, f.Key}
			was, now := before[key], total{f.Hits.Plus(qos.Rate{Bytes: int64(f.ReadBytes + f.WroteBytes), Ops: int64(f.Reads + f.Writes)}), f.Throttled}
			r.totals[key] = now
			work := int64(float64(qos.Work(qos.Rate{Bytes: now.served.Bytes - was.served.Bytes, Ops: now.served.Ops - was.served.Ops})) / seconds)
			if before == nil || work <= 0 || f.Key == sched.OwnKey || f.Key == sched.TrialKey || f.Key == sched.UrgentKey {
				continue
			}
			l := cmp.Or(loads[f.Class], &pb.ClassLoad{Class: uint32(f.Class)})
			l.Work, l.Busiest, l.Throttled = l.Work+work, max(l.Busiest, work), l.Throttled || now.throttled > was.throttled
			loads[f.Class] = l
		}
	}
	return slices.Collect(maps.Values(loads))
}

// apply replaces the ceilings. A class that is slowed for several others gets the lowest.
func (r *Reporter) apply(ceilings []*pb.Ceiling) {
	work := map[uint32]int64{}
	for _, c := range r.ceilings {
		work[c.Class] = 0
	}
	for _, c := range ceilings {
		work[c.Class] = min(cmp.Or(work[c.Class], c.Work), c.Work)
	}
	r.ceilings = ceilings
	for class, ceiling := range work {
		for _, d := range r.Devices {
			d.SetCeiling(layout.Class(class), ceiling)
		}
	}
}
