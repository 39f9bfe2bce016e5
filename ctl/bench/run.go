package bench

import (
	"context"
	"errors"
	"fmt"

	"strake/client"
	"strake/ctl/bench/cases"
	"strake/ctl/bench/host"
	"strake/ctl/bench/report"
	"strake/ctl/bench/worker"
	"strake/internal/errs"
	"strake/internal/vfs"
)

const (
	// ceilingShare is a ceiling's time in terms of its case's.
	ceilingShare = 0.3
	// shortestCeiling in seconds, unless the case is shorter.
	shortestCeiling = 0.5
	maxClients      = 64
	maxRepeat       = 100
)

// Options say what to measure and how.
type Options struct {
	Binary  string // the strake command
	Cases   string // names and patterns, comma-separated, or all
	Seconds float64
	Least   int // operations that a run has, of all clients together and however long they take; 0: one
	Repeat  int
	Clients int
	Size    int64 // bytes of the working set; multiple of 4 MiB
	Seed    uint64

	K, M        int    // 0: what the cell gives
	Chunkds     int    // of a throwaway cell
	Metas       int    // metadata servers of it; 0: one
	Dir         string // where a throwaway cell's data goes; empty: the temporary directory
	Emulate     string // its devices' shape; empty: as they are
	FIFO        bool   // its chunk servers have no quality of service
	ShardLength int64  // bytes of its longest shards; 0: the default

	Cell      string // a cell that is there; empty: a throwaway one
	Volume    string // a volume in it
	Overwrite bool   // the volume may exist and is overwritten

	Faults   bool   // throughput over time while a server is killed
	Profile  string // directory of CPU profiles of the clients; empty: none
	Version  string
	Commit   string // of the sources; empty: what Go recorded
	Command  string // for the result, as a shell reads it
	Progress func(Event)
}

// Event returns how far a bench is.
type Event struct {
	Case    string
	Run, Of int
	Figures *report.Figures // of a run that has ended; nil: it begins
}

// check refuses what can't be measured.
func (o Options) check() error {
	const op = "bench"
	switch {
	case o.Seconds <= 0 || o.Repeat < 1 || o.Repeat > maxRepeat:
		return errs.New(errs.InvalidArgument, op, "runs of %g seconds, %d of them: a run takes some time, and there are 1 to %d", o.Seconds, o.Repeat, maxRepeat).WithHint("--seconds 5 --repeat 5")
	case o.Clients < 1 || o.Clients > maxClients:
		return errs.New(errs.InvalidArgument, op, "%d clients", o.Clients).WithHint("1 to %d", maxClients)
	case o.Size < 16*cases.MiB || o.Size%worker.BodyBytes != 0:
		return errs.New(errs.InvalidArgument, op, "a working set of %d bytes", o.Size).WithHint("--size: a multiple of 4MiB, at least 16MiB")
	case o.Cell != "" && o.Volume == "":
		return errs.New(errs.InvalidArgument, op, "no volume named in the cell").WithHint("--volume NAME: the bench writes to it")
	}
	_, err := vfs.ParseShape(o.Emulate)
	return err
}

// bench is one run of the bench.
type bench struct {
	Options
	plan      cases.Plan
	target    *target // nil: ceilings alone
	launcher  *worker.Launcher
	near, far *worker.Process // the two processes of ceilings
	gen       uint64
	filled    map[string]bool // volumes whose working set is written
	created   []string        // volumes to remove from a cell that was there
	harmed    float64         // share of the read volume's data on the server that is stopped or slow now
	tag       string          // of the volume that all read; empty: none was made
	info      client.VolumeInfo
	series    []*series
	ceilings  []*series
	faults    []report.Fault
	gaps      []report.Gap
	notes     []string
}

// Run measures. Errors: InvalidArgument, Unavailable, Corrupt when a read gave
// wrong bytes.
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
	meter := host.Meter{}
	before, err := meter.Read()
	if err != nil {
		return nil, err
	}
	if err := b.all(ctx); err != nil {
		return nil, err
	}
	return b.result(before, meter)
}

// end ends all processes and removes what was made.
func (b *bench) end() error {
	for _, h := range []*worker.Process{b.near, b.far} {
		if h != nil {
			h.Stop()
		}
	}
	if b.target == nil {
		return nil
	}
	var bad []error
	if b.tag != "" && b.target.own == nil {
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
	if b.near, err = b.launcher.Start(); err != nil {
		return err
	}
	if b.far, err = b.launcher.Start(); err != nil {
		return err
	}
	for _, c := range b.plan.Healthy {
		if err := b.measure(ctx, c, ""); err != nil {
			return err
		}
	}
	for _, c := range b.plan.Loose {
		for range b.Repeat {
			if _, err := b.ceiling(ctx, c); err != nil {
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
	if b.target.own == nil {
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
	b.harmed = share
	defer func() { b.harmed = 0 }()
	for _, c := range b.plan.Limping {
		if err := b.measure(ctx, c, cases.LimpingPrefix); err != nil {
			return err
		}
	}
	return b.target.healthy(ctx)
}

// degraded runs the cases with one server stopped.
func (b *bench) degraded(ctx context.Context) error {
	if len(b.plan.Degraded) == 0 {
		return nil
	}
	if b.target.own == nil {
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
	b.harmed = share
	for _, c := range b.plan.Degraded {
		if err := b.measure(ctx, c, cases.DegradedPrefix); err != nil {
			return err
		}
	}
	return nil
}

// measure runs one case as often as asked for, each time beside its ceiling.
func (b *bench) measure(ctx context.Context, c cases.Case, prefix string) error {
	s := &series{outcome: report.Outcome{Name: prefix + c.Name, BlockBytes: c.Block, QueueDepth: c.Depth, Clients: b.clientsOf(c), CeilingCase: cases.CeilingPrefix + c.Name}}
	if !c.Write {
		s.outcome.HarmedShare = b.harmed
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
		lone, err := b.lone(ctx, c, s.outcome.Name)
		if err != nil {
			return errs.Wrap(err, "case %s with one client", s.outcome.Name)
		}
		one, err := b.once(ctx, c, s.outcome.Name)
		if err != nil {
			return errs.Wrap(err, "case %s", s.outcome.Name)
		}
		one.RatioToOne = report.Ratio(one.MiBPerS, lone)
		one.RatioToCeiling = report.Ratio(one.MiBPerS, ceiling.MiBPerS)
		if disk != nil {
			one.RatioToDisk = report.Ratio(one.MiBPerS, disk.MiBPerS)
		}
		s.samples = append(s.samples, one)
		b.notifyRun(s.outcome.Name, i, &one.Figures)
	}
	return nil
}

// lone returns the rate of one client, for a case that several are asked for.
func (b *bench) lone(ctx context.Context, c cases.Case, name string) (float64, error) {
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
	if s, err = b.metered(ctx, c, t); err != nil {
		return nil, err
	}
	if _, err := t.All(ctx, worker.Same(worker.Request{Do: worker.DoClose})); err != nil {
		return nil, err
	}
	return s, done(ctx)
}

// metered runs what the team has opened and reads the meters around it.
func (b *bench) metered(ctx context.Context, c cases.Case, t worker.Group) (*sample, error) {
	meter := b.target.with(t.PIDs())
	meter.ResetPeaks()
	begun := b.target.served(ctx)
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
	if _, err := t.All(ctx, worker.Same(worker.Request{Do: worker.DoSettle})); err != nil {
		return nil, err
	}
	s.servers(c, begun, b.target.served(ctx)) // before the check, whose reads are no part of the case
	checks, err := t.All(ctx, worker.Same(worker.Request{Do: worker.DoCheck}))
	for _, r := range checks {
		s.Verified += float64(r.Blocks)
	}
	return s, err
}

// ceiling runs a case's ceiling once.
func (b *bench) ceiling(ctx context.Context, c cases.Case) (*sample, error) {
	clients := b.clientsOf(c)
	seconds := max(min(b.Seconds, shortestCeiling), b.Seconds*ceilingShare)
	shape := worker.CeilingOf(c, clients)
	served, err := b.far.Do(ctx, worker.Request{Do: worker.DoServe, Ceiling: &shape})
	if err != nil {
		return nil, err
	}
	s, err := b.alone(ctx, b.near, map[string][]int{host.RoleClient: {b.near.PID()}, host.RoleChunkd: {b.far.PID()}},
		worker.Request{Do: worker.DoExchange, Ceiling: &shape, Address: served.Address, Seconds: seconds})
	if err != nil {
		return nil, err
	}
	into := b.ceilingSeries(report.Outcome{Name: cases.CeilingPrefix + c.Name, BlockBytes: int64(shape.Message), QueueDepth: c.Depth, Clients: clients})
	into.samples = append(into.samples, s)
	return s, nil
}

// alone has one worker do something and reads the meters around it.
func (b *bench) alone(ctx context.Context, h *worker.Process, pids map[string][]int, o worker.Request) (*sample, error) {
	meter := host.Meter{PIDs: pids}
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

// ceilingSeries finds or begins the series of a ceiling.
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

// compute runs the ceilings that need no peer.
func (b *bench) compute(ctx context.Context) error {
	for _, name := range b.plan.Compute {
		for range b.Repeat {
			if _, err := b.computed(ctx, name, min(b.Seconds, shortestCeiling)); err != nil {
				return err
			}
		}
	}
	return nil
}

// geometry is the volume's, else what is asked for, else 4+2.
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

// result puts everything together.
func (b *bench) result(before host.Reading, m host.Meter) (*report.Result, error) {
	r := &report.Result{Faults: b.faults, Gaps: b.gaps, Machine: thisMachine(), Run: b.runInfo()}
	r.Cell.K, r.Cell.M = b.geometry()
	r.Cell.Sync, r.Cell.PageCache, r.Cell.Emulated = "fdatasync on flush", "warm", b.Emulate
	if t := b.target; t != nil {
		r.Cell.ChunkServers, r.Cell.Counted = len(t.servers), t.counted
		if t.own == nil {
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
