package bench

import (
	"context"
	"time"

	"strake/ctl/bench/cases"
	"strake/ctl/bench/localcell"
	"strake/ctl/bench/report"
	"strake/ctl/bench/worker"
	"strake/internal/errs"
)

// faultParts is the length of a fault run, in multiples of a case's length. The server is killed after the
// first part and restarted after the second. The remaining parts show the effect.
const faultParts = 4

// faultCases returns the names of the cases that run while a server is killed.
func faultCases() []string { return []string{"seqread-4m", "randread-4k-qd32"} }

// allFaults runs each case while a server is killed and started again.
func (b *bench) allFaults(ctx context.Context) error {
	for _, name := range faultCases() {
		for _, c := range cases.Healthy() {
			if c.Name != name {
				continue
			}
			if err := b.fault(ctx, c); err != nil {
				return errs.Wrap(err, "case %s with a server killed", name)
			}
		}
	}
	return nil
}

func (b *bench) fault(ctx context.Context, c cases.Case) error {
	b.notify("fault-"+c.Name, nil)
	jobs, _, err := b.jobs(ctx, c)
	if err != nil {
		return err
	}
	server, _, err := b.typical(ctx)
	if err != nil {
		return err
	}
	t, err := b.launcher.StartGroup(len(jobs))
	if err != nil {
		return err
	}
	defer t.Stop()
	if _, err := t.All(ctx, func(i int) worker.Request { return worker.Request{Do: worker.DoOpen, Job: jobs[i]} }); err != nil {
		return err
	}
	if _, err := t.All(ctx, worker.Same(worker.Request{Do: worker.DoWarm})); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	outageDone := b.outage(ctx, server)
	reports, err := t.All(ctx, worker.Same(worker.Request{Do: worker.DoRun, Seconds: faultParts * b.Seconds}))
	if err != nil {
		cancel()
		<-outageDone
		return err
	}
	o := <-outageDone
	if o.err != nil {
		return o.err
	}
	s := &sample{}
	for _, r := range reports {
		s.addTimeline(r.Tally.Timeline)
	}
	b.faults = append(b.faults, report.Fault{Name: c.Name, StepMs: worker.TimelineStep.Milliseconds(), MiBPerS: s.rates(faultParts * b.Seconds),
		KilledAt: report.Rounded(o.killed.Seconds()), RestartedAt: report.Rounded(o.restarted.Seconds())})
	return b.target.waitAllUp(ctx)
}

// outage records when a server was killed and restarted, relative to the start of the run.
type outage struct {
	killed, restarted time.Duration
	err               error
}

// outage kills a server after the first part of the run and restarts it after the second. The returned
// channel receives one value, after the restart or when ctx has ended.
func (b *bench) outage(ctx context.Context, p *localcell.Process) <-chan outage {
	result, begun := make(chan outage, 1), time.Now()
	part := time.Duration(b.Seconds * float64(time.Second))
	go func() {
		var o outage
		defer func() { result <- o }()
		o.err = wait(ctx, part)
		if o.err != nil {
			return
		}
		o.killed = time.Since(begun)
		o.err = b.target.kill(p)
		if o.err != nil {
			return
		}
		o.err = wait(ctx, part)
		if o.err != nil {
			return
		}
		o.restarted = time.Since(begun)
		o.err = errs.As(p.Restart(), errs.Unavailable, "start the chunk server again")
	}()
	return result
}

// wait sleeps for d, or returns the context's error if ctx ends first.
func wait(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// rates returns the throughput in MiB/s of each whole timeline step within the given number of seconds.
func (s *sample) rates(seconds float64) (list []float64) {
	steps := int(time.Duration(seconds*float64(time.Second)+0.5) / worker.TimelineStep)
	for _, n := range s.timeline[:min(len(s.timeline), steps)] {
		list = append(list, report.Rounded(float64(n)/cases.MiB/worker.TimelineStep.Seconds()))
	}
	return list
}
