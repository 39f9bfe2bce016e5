package bench

import (
	"cmp"
	"context"
	"errors"
	"time"

	"strake/ctl/bench/cases"
	"strake/ctl/bench/report"
	"strake/ctl/bench/worker"
	"strake/internal/errs"
)

const (
	// leadIn is how long an aggressor runs before its victim is measured.
	leadIn         = 500 * time.Millisecond
	protectedClass = "inference"
	// The geometry of the matrix: one server of six can be drained.
	matrixK, matrixM = 3, 2
	// matrixWrites is the total write throughput of the matrix's devices, in bytes per second.
	matrixWrites = 6 * 60 * cases.MiB
)

// interference is one run of the interference matrix, which pairs each victim (a load whose latency is
// measured) with each aggressor (a competing load). A raw TCP echo between two processes is the
// experiment's control: it does not use strake, so any slowdown that it sees comes from the machine.
type interference struct {
	bench
	matrix     cases.Matrix
	control    *worker.Process            // client side of the echo
	echoServer *worker.Process            // server side of the echo
	echo       worker.Request             // the request for the client side
	victims    map[string]*worker.Process // by victim
	result     *report.Interference
	qosOff     bool // the cell has no quality of service
	others     []float64
}

// Interfere measures every victim with every aggressor, with and without quality of service, in two temporary
// cells that run one after the other. pairs selects the pairs, as described at NewMatrix. It returns the same
// errors as Run.
func Interfere(ctx context.Context, o Options, pairs string) (*report.Interference, error) {
	if o.K == 0 {
		o.K, o.M = matrixK, matrixM
	}
	m, err := cases.NewMatrix(pairs)
	if err == nil {
		err = o.check()
	}
	if err == nil && o.Cell != "" {
		err = errs.New(errs.InvalidArgument, "bench interference", "it drains servers: a cell that is in use can't be measured").WithHint("leave --cell out")
	}
	if err != nil {
		return nil, err
	}
	defer worker.Prefault(o.Dir, 2*o.Size+int64(o.Seconds*matrixWrites))()
	r := &report.Interference{}
	for _, qosOff := range []bool{false, true} {
		i := &interference{bench: bench{Options: o, filled: map[string]bool{}, launcher: worker.NewLauncher(o.Binary)}, matrix: m, victims: map[string]*worker.Process{}, result: r, qosOff: qosOff}
		i.FIFO = qosOff
		err := i.inCell(ctx)
		i.launcher.Close()
		if err != nil {
			return nil, err
		}
	}
	r.Finish()
	return r, nil
}

// inCell starts a cell, runs the measurements and stops the cell.
func (i *interference) inCell(ctx context.Context) (err error) {
	defer func() {
		for _, h := range i.victims {
			h.Stop()
		}
		if i.control != nil {
			i.control.Stop()
		}
		if i.echoServer != nil {
			i.echoServer.Stop()
		}
		if endErr := i.end(); err == nil && ctx.Err() == nil {
			err = endErr
		}
	}()
	i.notify("start", nil)
	if i.target, err = newTarget(ctx, i.Options); err != nil {
		return err
	}
	volume, err := i.readVolume(ctx)
	if err != nil {
		return err
	}
	if err := i.startVictims(ctx, volume); err != nil {
		return err
	}
	i.describe()
	for run := range i.Repeat {
		for _, a := range i.matrix.Aggressors {
			if err := i.measureWith(ctx, a, volume, run); err != nil {
				return errs.Wrap(err, "beside %s", a)
			}
		}
	}
	i.result.Machine.OtherCoresBusy = mean(i.others, i.result.Machine.OtherCoresBusy)
	return nil
}

// startVictims starts the victims' processes and opens their volume.
func (i *interference) startVictims(ctx context.Context, volume string) (err error) {
	for _, v := range i.matrix.Victims[cases.Alone] {
		h, err := i.startVictim(ctx, v, volume)
		if err != nil {
			return err
		}
		i.victims[v.Name] = h
	}
	if i.qosOff {
		return nil // the control is measured only in the cell with quality of service
	}
	if i.echoServer, err = i.launcher.Start(); err != nil {
		return err
	}
	if i.control, err = i.launcher.Start(); err != nil {
		return err
	}
	c := cases.Control()
	shape := worker.Ceiling{Message: int(c.Block), Windows: []int{1}}
	served, err := i.echoServer.Do(ctx, worker.Request{Do: worker.DoServe, Ceiling: &shape})
	i.echo = worker.Request{Do: worker.DoEcho, Ceiling: &shape, Address: served.Address, Rate: c.Rate, Seconds: i.Seconds}
	return err
}

// startVictim starts one victim's process, opens its volume and warms it up.
func (b *bench) startVictim(ctx context.Context, v cases.Case, volume string) (*worker.Process, error) {
	h, err := b.launcher.Start()
	if err != nil {
		return nil, err
	}
	j := worker.Job{Cell: b.target.address, Volume: volume, Case: v, Size: b.Size, Seed: b.Seed, Clients: 1, Seconds: b.Seconds, Gen: readGen}
	for _, o := range []worker.Request{{Do: worker.DoOpen, Job: &j}, {Do: worker.DoWarm}} {
		if _, err := h.Do(ctx, o); err != nil {
			h.Stop()
			return nil, errs.Wrap(err, "victim %s", v.Name)
		}
	}
	return h, nil
}

// measureWith measures all victims of an aggressor, each in its own window. The control shares the first
// victim's window, so that both see the same conditions on the machine.
func (i *interference) measureWith(ctx context.Context, name, volume string, run int) error {
	for n, v := range i.matrix.Victims[name] {
		if err := i.enforce(ctx, v.Class == protectedClass); err != nil {
			return err
		}
		a, err := i.newAggressor(name, volume, i.victims[v.Name])
		if err != nil {
			return err
		}
		i.notifyRun(i.modeName()+v.Name+" beside "+name, run, nil)
		names, workers := []string{v.Name}, worker.Group{i.victims[v.Name]}
		if n == 0 && !i.qosOff && name != cases.Sharing { // the echo process has no cell client for the Sharing aggressor to use
			names, workers = append(names, cases.Control().Name), append(workers, i.control)
		}
		pairs, err := i.window(ctx, workers, a)
		if err != nil {
			return errs.Wrap(err, "victim %s", v.Name)
		}
		for at, p := range pairs {
			p.Victim, p.Aggressor = names[at], name
			i.result.Add(p, i.qosOff, workers[at] == i.control, run)
			i.notifyRun(i.modeName()+p.Victim+" beside "+name, run, &report.Figures{IOPS: p.IOPS, P50: p.P50, P99: p.P99, MiBPerS: p.AggressorRate})
		}
	}
	if name == cases.Scrubbing {
		return i.target.waitScrubbed(ctx)
	}
	return nil
}

// enforce turns enforcement of protectedClass's default latency objective on or off. It is off for a victim
// of another class, which would otherwise start out throttled by the limits from the previous window.
func (i *interference) enforce(ctx context.Context, on bool) error {
	class, err := i.target.cell.Class(ctx, protectedClass)
	on = on && !i.qosOff && class.SLO > 0
	if err == nil && class.Enforce != on {
		class.Enforce = on
		_, err = i.target.cell.SetClass(ctx, class)
	}
	return err
}

func (i *interference) modeName() string {
	if i.qosOff {
		return "qos off: "
	}
	return "qos on: "
}

// window measures a victim while one aggressor runs. If workers has a second worker, that is the control, and
// it is measured too.
func (i *interference) window(ctx context.Context, workers worker.Group, a aggressor) (pairs []*report.Pair, err error) {
	if err := a.begin(ctx); err != nil {
		return nil, errors.Join(err, a.close())
	}
	defer func() {
		if e := a.close(); err == nil {
			err = e
		}
	}()
	if a != (idle{}) {
		time.Sleep(leadIn)
	}
	requests := []worker.Request{{Do: worker.DoRun, Seconds: i.Seconds}, i.echo}
	meter := i.target.with(append(a.pids(), workers[0].PID())) // not the control, which runs in only one of the cells
	before, err := meter.Read()
	if err != nil {
		return nil, err
	}
	reports, err := workers.All(ctx, func(n int) worker.Request { return requests[n] })
	if err != nil {
		return nil, err
	}
	after, err := meter.Read()
	if err != nil {
		return nil, err
	}
	i.others = append(i.others, after.OthersBusy(before))
	var f report.PairFigures
	for _, seconds := range after.Used(before) {
		f.Cores += seconds / max(after.At.Sub(before.At).Seconds(), 1e-3)
	}
	if f.AggressorRate, err = a.end(ctx, reports[0].Tally.Bytes); err != nil {
		return nil, err
	}
	for _, r := range reports {
		s, err := newSample([]*worker.Measurement{r.Tally})
		if err != nil {
			return nil, err
		}
		f.P50, f.P99, f.P999, f.IOPS, f.Unserved = s.P50, s.P99, s.P999, s.IOPS, float64(r.Tally.Unserved)
		pairs = append(pairs, &report.Pair{PairFigures: f, Quantiles: s.quantiles})
	}
	return pairs, nil
}

// describe records the cell, the machine and the run's parameters in the result.
func (i *interference) describe() {
	r := i.result
	if r.Cell.K != 0 {
		return
	}
	r.Cell.K, r.Cell.M = i.geometry()
	r.Cell.Sync, r.Cell.PageCache, r.Cell.Emulated = "fdatasync on flush", cmp.Or(i.Cache, Warm), i.Emulate
	r.Cell.ChunkServers, r.Cell.Counted = len(i.target.servers), i.target.counted
	r.Machine, r.Run = thisMachine(), i.runInfo()
}

// mean returns the mean of list, or before if that is greater.
func mean(list []float64, before float64) float64 {
	sum := 0.0
	for _, v := range list {
		sum += v
	}
	return max(before, report.Rounded(report.Ratio(sum, float64(len(list)))))
}
