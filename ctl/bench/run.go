package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"strake/client"
	"strake/ctl/bench/cases"
	"strake/ctl/bench/report"
	"strake/ctl/bench/worker"
	"strake/internal/errs"
)

// bench holds the state of one benchmark run.
type bench struct {
	Options
	plan                         cases.Plan
	target                       *target // nil if only ceilings are measured
	launcher                     *worker.Launcher
	ceilingClient, ceilingServer *worker.Process // the two processes that measure ceilings (raw TCP baselines)
	gen                          uint64
	filled                       map[string]bool // volumes whose working set is written
	created                      []string        // volumes to remove from an existing cell
	variant                      *readSet        // nil means read cases use the first volume
	impairedShare                float64         // share of the read volume's data on the server that is stopped or slow now
	tag                          string          // tag of the shared read volume; empty if none was created
	info                         client.VolumeInfo
	series                       []*series
	ceilings                     []*series
	faults                       []report.Fault
	gaps                         []report.Gap
	notes                        []string
}

// Run runs the benchmark. Its errors are InvalidArgument, Unavailable, and Corrupt if a read returned wrong bytes.
func Run(ctx context.Context, o Options) (r *report.Result, err error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	b := &bench{Options: o, filled: map[string]bool{}, launcher: worker.NewLauncher(o.Binary)}
	defer b.launcher.Close()
	if b.plan, err = cases.NewPlan(o.Cases); err != nil {
		return nil, err
	}
	defer func() {
		if endErr := b.end(); err == nil && ctx.Err() == nil {
			err = endErr
		}
	}()
	meter := HostMeter{}
	before, err := meter.Read()
	if err != nil {
		return nil, err
	}
	if err := b.all(ctx); err != nil {
		return nil, err
	}
	return b.result(before, meter)
}

// end stops all processes and removes what the benchmark created.
func (b *bench) end() error {
	for _, h := range []*worker.Process{b.ceilingClient, b.ceilingServer} {
		if h != nil {
			h.Stop()
		}
	}
	if b.target == nil {
		return nil
	}
	var bad []error
	if b.tag != "" && b.target.localCluster == nil {
		ctx, cancel := context.WithTimeout(context.Background(), worker.CloseTimeout)
		bad = append(bad, b.target.cell.RemoveSnapshot(ctx, b.tag))
		cancel()
	}
	for _, name := range b.created {
		ctx, cancel := context.WithTimeout(context.Background(), worker.CloseTimeout)
		bad = append(bad, b.target.cell.RemoveVolume(ctx, name, true))
		cancel()
	}
	return errors.Join(append(bad, b.target.close())...)
}

// all runs the plan.
func (b *bench) all(ctx context.Context) (err error) {
	if b.plan.NeedsCell() || b.Faults {
		b.notify("start", nil)
		if b.target, err = newTarget(ctx, b.Options); err != nil {
			return err
		}
	}
	if b.ceilingClient, err = b.launcher.Start(); err != nil {
		return err
	}
	if b.ceilingServer, err = b.launcher.Start(); err != nil {
		return err
	}
	if err := b.measureAll(ctx, b.plan.Healthy, ""); err != nil {
		return err
	}
	if err := b.large(ctx); err != nil {
		return err
	}
	if err := b.aged(ctx); err != nil {
		return err
	}
	for _, c := range b.plan.Loose {
		for range b.Repeat {
			if _, err := b.ceiling(ctx, c.WithDepth(b.Depth)); err != nil {
				return err
			}
		}
	}
	if b.Faults {
		if err := b.allFaults(ctx); err != nil {
			return err
		}
	}
	for _, name := range b.plan.Gaps {
		if err := b.gap(ctx, name); err != nil {
			return err
		}
	}
	if err := b.limping(ctx); err != nil {
		return err
	}
	if err := b.degraded(ctx); err != nil {
		return err
	}
	return b.compute(ctx)
}

// limping runs the cases with one slow server.
func (b *bench) limping(ctx context.Context) error {
	if len(b.plan.Limping) == 0 {
		return nil
	}
	if b.target.localCluster == nil {
		b.notes = append(b.notes, "limping cases are left out: servers of a cell that is in use are not slowed down")
		return nil
	}
	if _, err := b.readVolume(ctx); err != nil {
		return err
	}
	server, share, err := b.typical(ctx)
	if err != nil {
		return err
	}
	if err := b.target.slow(ctx, server, cases.SlowLatency); err != nil {
		return err
	}
	b.impairedShare = share
	defer func() { b.impairedShare = 0 }()
	if err := b.measureAll(ctx, b.plan.Limping, cases.LimpingPrefix); err != nil {
		return err
	}
	return b.target.undoSlow(ctx)
}

// degraded runs the cases with one server stopped.
func (b *bench) degraded(ctx context.Context) error {
	if len(b.plan.Degraded) == 0 {
		return nil
	}
	if b.target.localCluster == nil {
		b.notes = append(b.notes, "degraded cases are left out: servers of a cell that is in use are not stopped")
		return nil
	}
	if b.plan.Reads() {
		if _, err := b.readVolume(ctx); err != nil {
			return err
		}
	}
	server, share, err := b.typical(ctx)
	if err != nil {
		return err
	}
	if err := b.target.stopOne(ctx, server); err != nil {
		return err
	}
	b.impairedShare = share
	return b.measureAll(ctx, b.plan.Degraded, cases.DegradedPrefix)
}

// measureAll measures the cases, and adds prefix to their names.
func (b *bench) measureAll(ctx context.Context, list []cases.Case, prefix string) error {
	for _, c := range list {
		if err := b.measure(ctx, c.WithDepth(b.Depth), prefix); err != nil {
			return err
		}
	}
	return nil
}

// measure runs one case the requested number of times, each time together with its ceiling.
func (b *bench) measure(ctx context.Context, c cases.Case, prefix string) error {
	s := &series{outcome: report.Outcome{Name: prefix + c.Name, BlockBytes: c.Block, QueueDepth: c.Depth, Clients: b.clientsOf(c), CeilingCase: cases.CeilingPrefix + c.Name}}
	if !c.Write {
		s.outcome.HarmedShare, s.outcome.WorkingSet = b.impairedShare, b.readSet().size
	}
	b.series = append(b.series, s)
	for i := range b.Repeat {
		b.notifyRun(s.outcome.Name, i, nil)
		ceiling, err := b.ceiling(ctx, c)
		if err != nil {
			return err
		}
		disk, err := b.disk(ctx, c)
		if err != nil {
			return err
		}
		singleClientRate, err := b.singleClientRate(ctx, c, s.outcome.Name)
		if err != nil {
			return errs.Wrap(err, "case %s with one client", s.outcome.Name)
		}
		one, err := b.once(ctx, c, s.outcome.Name)
		if err != nil {
			return errs.Wrap(err, "case %s", s.outcome.Name)
		}
		one.RatioToOne = report.Ratio(one.MiBPerS, singleClientRate)
		one.RatioToCeiling = report.Ratio(one.MiBPerS, ceiling.MiBPerS)
		if disk != nil {
			one.RatioToDisk = report.Ratio(one.MiBPerS, disk.MiBPerS)
		}
		s.samples = append(s.samples, one)
		b.notifyRun(s.outcome.Name, i, &one.Figures)
	}
	return nil
}

// singleClientRate returns the rate of a single client if the options ask for several, and otherwise 0.
func (b *bench) singleClientRate(ctx context.Context, c cases.Case, name string) (float64, error) {
	if c.Clients > 0 || b.Clients == 1 {
		return 0, nil
	}
	c.Clients = 1
	s, err := b.once(ctx, c, name)
	if err != nil {
		return 0, err
	}
	return s.MiBPerS, nil
}

func (b *bench) clientsOf(c cases.Case) int {
	if c.Clients > 0 {
		return c.Clients
	}
	return b.Clients
}

// once runs a case once, with new worker processes.
func (b *bench) once(ctx context.Context, c cases.Case, name string) (s *sample, err error) {
	jobs, done, err := b.jobs(ctx, c)
	if err != nil {
		return nil, err
	}
	t, err := b.launcher.StartGroup(len(jobs))
	if err != nil {
		return nil, err
	}
	defer t.Stop()
	if b.Profile != "" {
		jobs[0].Profile = fmt.Sprintf("%s/%s.client.pprof", b.Profile, name)
	}
	if _, err := t.All(ctx, func(i int) worker.Request { return worker.Request{Do: worker.DoOpen, Job: jobs[i]} }); err != nil {
		return nil, err
	}
	if _, err := t.All(ctx, worker.Same(worker.Request{Do: worker.DoWarm})); err != nil {
		return nil, err
	}
	if err := b.evictIfCold(c); err != nil {
		return nil, err
	}
	if s, err = b.metered(ctx, c, t); err != nil {
		return nil, err
	}
	if err := b.verifyCold(c, s.Figures); err != nil {
		return nil, err
	}
	if _, err := t.All(ctx, worker.Same(worker.Request{Do: worker.DoClose})); err != nil {
		return nil, err
	}
	return s, done(ctx)
}

// metered runs the jobs that the workers have opened, and reads the meters before and after.
func (b *bench) metered(ctx context.Context, c cases.Case, t worker.Group) (*sample, error) {
	meter := b.target.with(t.PIDs())
	meter.ResetPeaks()
	begun, fromDisk := b.target.served(ctx), b.target.deviceBytes()
	before, err := meter.Read()
	if err != nil {
		return nil, err
	}
	reports, err := t.All(ctx, worker.Same(worker.Request{Do: worker.DoRun, Seconds: b.Seconds}))
	if err != nil {
		return nil, err
	}
	after, err := meter.Read()
	if err != nil {
		return nil, err
	}
	var tallies []*worker.Measurement
	for _, r := range reports {
		tallies = append(tallies, r.Tally)
	}
	s, err := newSample(tallies)
	if err != nil {
		return nil, err
	}
	s.processors(after.Used(before))
	s.memory(meter.Peaks())
	s.OtherCoresBusy = after.OthersBusy(before)
	if !c.Write {
		s.FromDisk = report.Ratio(float64(b.target.deviceBytes()-fromDisk), s.Bytes)
	}
	if _, err := t.All(ctx, worker.Same(worker.Request{Do: worker.DoSettle})); err != nil {
		return nil, err
	}
	s.servers(c, begun, b.target.served(ctx)) // before the check, whose reads are not part of the case
	checks, err := t.All(ctx, worker.Same(worker.Request{Do: worker.DoCheck}))
	for _, r := range checks {
		s.Verified += float64(r.Blocks)
	}
	return s, err
}

// geometry returns the volume's geometry if it is known, otherwise the requested one, otherwise 4+2.
func (b *bench) geometry() (k, m int) {
	switch {
	case b.info.K != 0:
		return b.info.K, b.info.M
	case b.K != 0:
		return b.K, b.M
	}
	return 4, 2
}

func (b *bench) notify(what string, f *report.Figures) {
	b.Progress(Event{Case: what, Of: 1, Figures: f})
}

func (b *bench) notifyRun(name string, run int, f *report.Figures) {
	b.Progress(Event{Case: name, Run: run + 1, Of: b.Repeat, Figures: f})
}

// result assembles the measurements of all cases into a report.
func (b *bench) result(before HostReading, m HostMeter) (*report.Result, error) {
	r := &report.Result{Faults: b.faults, Gaps: b.gaps, Machine: thisMachine(), Run: b.runInfo()}
	r.Cell.K, r.Cell.M = b.geometry()
	r.Cell.Sync, r.Cell.PageCache, r.Cell.Emulated = "fdatasync on flush", cmp.Or(b.Cache, Warm), b.Emulate
	if t := b.target; t != nil {
		r.Cell.ChunkServers, r.Cell.Counted = len(t.servers), t.counted
		if t.localCluster == nil {
			r.Cell.Address, r.Cell.PageCache = t.address, "as it was found"
		}
	}
	for _, s := range append(b.series, b.ceilings...) {
		r.Cases = append(r.Cases, s.finish(b.Repeat))
	}
	r.Compare()
	r.Machine.OtherCoresBusy = b.othersMean()
	return r, nil
}
