package bench

import (
	"context"

	"strake/ctl/bench/cases"
	"strake/ctl/bench/report"
	"strake/ctl/bench/worker"
)

const (
	// ceilingShare is the duration of a ceiling as a fraction of the duration of its case.
	ceilingShare = 0.3
	// shortestCeiling is the minimum duration of a ceiling in seconds, unless the case itself is shorter.
	shortestCeiling = 0.5
)

// ceiling runs a case's ceiling once. The ceiling is the baseline: the same traffic over raw TCP.
func (b *bench) ceiling(ctx context.Context, c cases.Case) (*sample, error) {
	clients := b.clientsOf(c)
	shape := worker.CeilingOf(c, clients)
	served, err := b.ceilingServer.Do(ctx, worker.Request{Do: worker.DoServe, Ceiling: &shape})
	if err != nil {
		return nil, err
	}
	s, err := b.measureWorker(ctx, b.ceilingClient, map[string][]int{RoleClient: {b.ceilingClient.PID()}, RoleChunkd: {b.ceilingServer.PID()}},
		worker.Request{Do: worker.DoExchange, Ceiling: &shape, Address: served.Address, Seconds: b.ceilingSeconds()})
	if err != nil {
		return nil, err
	}
	into := b.ceilingSeries(report.Outcome{Name: cases.CeilingPrefix + c.Name, BlockBytes: int64(shape.Message), QueueDepth: c.Depth, Clients: clients})
	into.samples = append(into.samples, s)
	return s, nil
}

// ceilingSeconds is how long the ceiling of a case runs.
func (b *bench) ceilingSeconds() float64 {
	return max(min(b.Seconds, shortestCeiling), b.Seconds*ceilingShare)
}

// measureWorker sends a request to one worker and reads the meters before and after it.
func (b *bench) measureWorker(ctx context.Context, h *worker.Process, pids map[string][]int, o worker.Request) (*sample, error) {
	meter := HostMeter{PIDs: pids}
	meter.ResetPeaks()
	before, err := meter.Read()
	if err != nil {
		return nil, err
	}
	r, err := h.Do(ctx, o)
	if err != nil {
		return nil, err
	}
	after, err := meter.Read()
	if err != nil {
		return nil, err
	}
	s, err := newSample([]*worker.Measurement{r.Tally})
	if err != nil {
		return nil, err
	}
	s.processors(after.Used(before))
	s.memory(meter.Peaks())
	s.OtherCoresBusy, s.RatioToCeiling = after.OthersBusy(before), 1
	return s, nil
}

// ceilingSeries returns the series of a ceiling, creating it if necessary.
func (b *bench) ceilingSeries(o report.Outcome) *series {
	for _, s := range b.ceilings {
		if s.outcome.Name == o.Name {
			return s
		}
	}
	o.CeilingCase = o.Name
	s := &series{outcome: o}
	b.ceilings = append(b.ceilings, s)
	return s
}

// compute runs the ceilings that need no network peer, such as memory copy and checksum speed.
func (b *bench) compute(ctx context.Context) error {
	for _, name := range b.plan.Compute {
		for range b.Repeat {
			if _, err := b.computeCeiling(ctx, name, min(b.Seconds, shortestCeiling)); err != nil {
				return err
			}
		}
	}
	return nil
}

// disk measures the raw disk's throughput as a ceiling for case c, if the disk is known and not emulated.
func (b *bench) disk(ctx context.Context, c cases.Case) (*sample, error) {
	switch {
	case b.target.localCluster == nil || b.Emulate != "":
		return nil, nil
	case b.cold(c):
		return b.diskReads(ctx, c)
	case c.Write && !c.Random:
		return b.computeCeiling(ctx, cases.DiskWrite, b.ceilingSeconds())
	}
	return nil, nil
}

// diskReads runs a case's reads once on a plain file in the cell's directory.
func (b *bench) diskReads(ctx context.Context, c cases.Case) (*sample, error) {
	outcome := report.Outcome{Name: cases.DiskPrefix + c.Name, BlockBytes: c.Block, QueueDepth: c.Depth, Clients: b.clientsOf(c)}
	c.Depth *= outcome.Clients
	j := worker.Job{Case: c, Size: b.Size, Seed: b.Seed, Uncached: true}
	request := worker.Request{Do: worker.DoReadDisk, Dir: b.target.dir, Job: &j}
	if _, err := b.ceilingClient.Do(ctx, request); err != nil { // writes the file, outside the measurement
		return nil, err
	}
	j.Seconds = b.ceilingSeconds()
	s, err := b.measureWorker(ctx, b.ceilingClient, map[string][]int{RoleClient: {b.ceilingClient.PID()}}, request)
	if err != nil {
		return nil, err
	}
	into := b.ceilingSeries(outcome)
	into.samples = append(into.samples, s)
	return s, nil
}

// computeCeiling performs one run of a ceiling that needs no network peer.
func (b *bench) computeCeiling(ctx context.Context, name string, seconds float64) (*sample, error) {
	k, m := b.geometry()
	dir := b.Dir
	if b.target != nil && b.target.localCluster != nil {
		dir = b.target.dir
	}
	s, err := b.measureWorker(ctx, b.ceilingClient, map[string][]int{RoleClient: {b.ceilingClient.PID()}},
		worker.Request{Do: worker.DoCompute, Name: name, Dir: dir, K: k, M: m, Seconds: seconds})
	if err != nil {
		return nil, err
	}
	into := b.ceilingSeries(report.Outcome{Name: cases.CeilingPrefix + name, BlockBytes: cases.MiB, QueueDepth: 1, Clients: 1})
	into.samples = append(into.samples, s)
	return s, nil
}
