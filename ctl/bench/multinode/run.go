package multinode

import (
	"context"
	"runtime"
	"time"

	"strake/client"
	"strake/ctl/bench/cases"
	"strake/ctl/bench/multinode/rendezvous"
	"strake/ctl/bench/worker"
	"strake/internal/errs"
)

// Options describe one node's part in a benchmark.
type Options struct {
	Settings
	Member rendezvous.Config
	// Binary is the strake command. Its workers connect with the configuration from client.LoadConfig.
	Binary  string
	Address string // the cell's address, for the report
	Command string // the command line, for the report
}

// runner is one node of a running benchmark.
type runner struct {
	Options
	cell     *client.Cell
	group    *rendezvous.Group
	launcher *worker.Launcher

	filled, tagged bool   // whether the node's volume for reads is written, and has its tag
	report         Report // complete only on rank 0
}

// Run takes part in a benchmark. Only rank 0 returns a report. It does so once all cases are
// measured, even if the cleanup then fails.
func Run(ctx context.Context, cell *client.Cell, o Options) (report *Report, err error) {
	if err := o.Check(); err != nil {
		return nil, err
	}
	err = rendezvous.Run(ctx, cell, o.Member, func(ctx context.Context, g *rendezvous.Group) error {
		r := &runner{Options: o, cell: cell, group: g, launcher: worker.NewLauncher(o.Binary)}
		defer r.launcher.Close()
		err := r.run(ctx)
		if err == nil && g.Rank == 0 {
			report = &r.report
		}
		return err
	})
	if errs.KindOf(err) == errs.NoSpace && errs.HintOf(err) == "" {
		err = errs.New(errs.NoSpace, "", "%v", err).WithHint("use a smaller --size or fewer nodes; `strake status` shows how much more fits")
	}
	return report, err
}

func (r *runner) run(ctx context.Context) error {
	chosen, err := r.chosenCases()
	if err != nil {
		return err
	}
	if err := r.gatherNodeInfo(ctx); err != nil {
		return err
	}
	// No node writes data before rank 0 has accepted the settings.
	if _, err := r.group.Barrier(ctx); err != nil {
		return err
	}
	for _, c := range chosen {
		if err := r.measure(ctx, c); err != nil {
			return errs.Wrap(err, "case %s", c.Name)
		}
	}
	return nil
}

// gatherNodeInfo has rank 0 compare the nodes' settings, and describe the nodes and the cell.
func (r *runner) gatherNodeInfo(ctx context.Context) error {
	self := Node{Rank: r.group.Rank, Host: r.group.Host, Cores: runtime.GOMAXPROCS(0), MachineCores: machineCores()}
	all, err := rendezvous.Gather(ctx, r.group, nodeInfo{self, r.Settings})
	if err != nil || self.Rank != 0 {
		return err
	}
	if err := checkAgreement(all); err != nil {
		return err
	}
	r.report.Run = RunInfo{Settings: r.Settings, Command: r.Command, Launcher: r.group.Launcher, At: time.Now().UTC().Truncate(time.Second)}
	hosts := map[string]bool{}
	for _, one := range all {
		r.report.Nodes = append(r.report.Nodes, one.Node)
		hosts[one.Node.Host] = true
	}
	r.report.Hosts = len(hosts)
	r.report.Cell, err = describeCell(ctx, r.cell, r.Address)
	return err
}

// measure runs a case as often as asked, and adds it to the report.
func (r *runner) measure(ctx context.Context, c cases.Case) error {
	var runs []Figures
	for i := range r.Repeat {
		r.progress("%-26s %d/%d ...", c.Name, i+1, r.Repeat)
		tallies, err := r.runOnce(ctx, c)
		if err != nil {
			return err
		}
		if r.group.Rank != 0 {
			continue
		}
		f, err := figuresOf(r.report.Nodes, tallies)
		if err != nil {
			return err
		}
		r.progress("%-26s %d/%d  %.1f MiB/s", c.Name, i+1, r.Repeat, f.MiBPerS)
		runs = append(runs, f)
		if err := r.report.Cell.recordProblems(ctx, r.cell); err != nil {
			return err
		}
	}
	if r.group.Rank == 0 {
		r.report.add(c, runs)
	}
	return nil
}

// runOnce runs a case with new workers. Rank 0 gets the tallies of all nodes.
func (r *runner) runOnce(ctx context.Context, c cases.Case) ([]tally, error) {
	workers, err := r.launcher.StartGroup(r.Clients)
	if err != nil {
		return nil, err
	}
	defer workers.Stop()
	jobs, err := r.prepare(ctx, c, workers)
	if err != nil {
		return nil, err
	}
	if _, err := workers.All(ctx, func(i int) worker.Request { return worker.Request{Do: worker.DoOpen, Job: jobs[i]} }); err != nil {
		return nil, err
	}
	if err := runSteps(ctx, workers, worker.DoWarm, worker.DoSettle); err != nil {
		return nil, err
	}
	tallies, err := r.runSynchronized(ctx, workers)
	if err != nil {
		return nil, err
	}
	if err := runSteps(ctx, workers, worker.DoCheck, worker.DoClose); err != nil {
		return nil, err
	}
	return tallies, r.removeWritten(ctx, jobs)
}

// runSynchronized starts the workers of all nodes at once, and waits for all of them.
func (r *runner) runSynchronized(ctx context.Context, workers worker.Group) ([]tally, error) {
	closedAt, err := r.group.Barrier(ctx)
	if err != nil {
		return nil, err
	}
	late := time.Since(closedAt)
	replies, err := workers.All(ctx, worker.Same(worker.Request{Do: worker.DoRun, Seconds: r.Seconds}))
	if err != nil {
		return nil, err
	}
	own := tally{Late: late, Ended: time.Since(closedAt)}
	var parts []worker.Measurement
	for _, reply := range replies {
		parts = append(parts, *reply.Tally)
	}
	own.Sum, err = sum(parts)
	if err != nil {
		return nil, err
	}
	return rendezvous.Gather(ctx, r.group, own)
}

// runSteps runs each of the requests on all workers, in order.
func runSteps(ctx context.Context, workers worker.Group, requests ...string) error {
	for _, do := range requests {
		if _, err := workers.All(ctx, worker.Same(worker.Request{Do: do})); err != nil {
			return err
		}
	}
	return nil
}

func (r *runner) progress(format string, args ...any) {
	if r.group.Rank == 0 {
		r.group.Logf(format, args...)
	}
}
