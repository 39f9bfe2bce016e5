package bench

import (
	"context"
	"slices"
	"sync"
	"time"

	"strake/ctl/bench/cases"
	"strake/ctl/bench/report"
	"strake/ctl/bench/worker"
	"strake/internal/errs"
	"strake/internal/task"
	"strake/proto/pb"
	"strake/proto/rpc"
)

// aggressor generates competing load while the latency of another load, the victim, is measured. begin, end
// and close are each called once. close is called even after an error.
type aggressor interface {
	begin(ctx context.Context) error
	// end returns the throughput in MiB/s since begin, or since shortly before it. victim is the number of
	// bytes that the victim read in that time.
	end(ctx context.Context, victim int64) (float64, error)
	close() error
	pids() []int
}

// newAggressor returns the named aggressor, to run alongside the victim's process.
func (i *interference) newAggressor(name, volume string, victim *worker.Process) (aggressor, error) {
	switch name {
	case cases.Alone:
		return idle{}, nil
	case cases.Sharing:
		return &inProcessWriter{i: i, process: victim}, nil
	case i.matrix.Crowd.Name:
		return &crowd{i: i, load: i.matrix.Crowd, volume: volume}, nil
	case cases.Rebuilding, cases.Scrubbing:
		return i.newMaintenance(name)
	}
	for _, c := range cases.AggressorLoads() {
		if c.Name == name {
			return &loader{i: i, load: c, volume: volume}, nil
		}
	}
	return nil, errs.New(errs.InvalidArgument, "choose an aggressor", "%q is not known", name)
}

// idle does nothing.
type idle struct{}

func (idle) begin(context.Context) error                 { return nil }
func (idle) end(context.Context, int64) (float64, error) { return 0, nil }
func (idle) close() error                                { return nil }
func (idle) pids() []int                                 { return nil }

// loader is a client process that loads the cell during a measurement window and its lead-in. A writer
// creates its own volume, which close removes.
type loader struct {
	i             *interference
	load          cases.Case
	volume        string
	process       *worker.Process
	createdVolume string // volume to remove
	done          chan struct{}
	report        worker.Reply // set before done is closed
	err           error        // set before done is closed
}

func (a *loader) begin(ctx context.Context) (err error) {
	i := a.i
	i.gen++
	j := worker.Job{Cell: i.target.address, Volume: a.volume, Case: a.load, Size: i.Size, Seed: i.Seed + 1, Clients: 1, Seconds: i.Seconds, Gen: readGen}
	if a.load.Write {
		j.Volume, j.Gen = "aggressor", i.gen+readGen
		if err := i.create(ctx, j.Volume, i.Size); err != nil {
			return err
		}
		a.createdVolume = j.Volume
	}
	a.process, err = i.launcher.Start()
	if err != nil {
		return err
	}
	requests := []worker.Request{{Do: worker.DoOpen, Job: &j}}
	if a.load.Clean {
		j.Size -= j.Size / 4 / worker.BodyBytes * worker.BodyBytes // shortens the first cleaning round, which outlasts a default window
		requests = []worker.Request{{Do: worker.DoFill, Job: &j}, {Do: worker.DoOpen, Job: &j}}
	}
	for _, o := range requests {
		if _, err := a.process.Do(ctx, o); err != nil {
			return err
		}
	}
	a.done = make(chan struct{})
	go func() {
		defer close(a.done)
		a.report, a.err = a.process.Do(ctx, worker.Request{Do: worker.DoRun, Seconds: i.Seconds + leadIn.Seconds()})
	}()
	return nil
}

func (a *loader) end(context.Context, int64) (float64, error) {
	<-a.done
	if a.err != nil {
		return 0, a.err
	}
	return report.Ratio(float64(a.report.Tally.Bytes)/cases.MiB, a.report.Tally.Seconds), nil
}

func (a *loader) close() error {
	if a.done != nil {
		<-a.done
		ctx, cancel := context.WithTimeout(context.Background(), worker.CloseTimeout)
		defer cancel()
		_, _ = a.process.Do(ctx, worker.Request{Do: worker.DoClose}) // the written data is discarded
	}
	if a.process != nil {
		a.process.Stop()
	}
	if a.createdVolume == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), worker.CloseTimeout)
	defer cancel()
	return a.i.target.cell.RemoveVolume(ctx, a.createdVolume, true)
}

func (a *loader) pids() []int { return []int{a.process.PID()} }

// maintenance keeps the cell's own background work running. Its rate is the device I/O beyond the victim's
// reads: bytes written for a rebuild, and bytes read for a scrub.
type maintenance struct {
	i     *interference
	name  string
	meta  *rpc.Meta
	stop  context.CancelFunc
	ended sync.WaitGroup

	began         time.Time
	written, read uint64
	errMu         sync.Mutex
	err           error // guarded by errMu: the work's first error
}

const (
	maintenancePoll    = 200 * time.Millisecond
	maintenanceTimeout = 30 * time.Second
)

func (i *interference) newMaintenance(name string) (*maintenance, error) {
	m, err := rpc.NewMeta(i.target.address, i.target.control.Policy())
	return &maintenance{i: i, name: name, meta: m}, err
}

func (a *maintenance) begin(ctx context.Context) error {
	work, err := a.scrub, error(nil)
	if a.name == cases.Rebuilding {
		work, err = a.drain, a.waitSettled(ctx)
	}
	if err != nil {
		return err
	}
	ctx, a.stop = context.WithCancel(ctx)
	a.ended.Go(func() {
		if err := work(ctx); err != nil && ctx.Err() == nil {
			a.errMu.Lock()
			a.err = err
			a.errMu.Unlock()
		}
	})
	a.began = time.Now()
	a.written, a.read = a.i.target.devices(ctx)
	return nil
}

func (a *maintenance) end(ctx context.Context, victim int64) (float64, error) {
	written, read := a.i.target.devices(ctx)
	seconds := time.Since(a.began).Seconds()
	a.errMu.Lock()
	defer a.errMu.Unlock()
	if a.name == cases.Rebuilding {
		return report.Ratio(float64(written-a.written)/cases.MiB, seconds), a.err
	}
	return report.Ratio(max(0, float64(read-a.read)-float64(victim))/cases.MiB, seconds), a.err
}

func (a *maintenance) close() error {
	if a.stop != nil {
		a.stop()
		a.ended.Wait()
	}
	var err error
	ctx, cancel := context.WithTimeout(context.Background(), maintenanceTimeout)
	defer cancel()
	if a.name == cases.Rebuilding && a.stop != nil {
		for _, s := range a.i.target.servers {
			if e := a.change(ctx, s.ID, pb.ChangeDevicesRequest_UNDRAIN); err == nil {
				err = e
			}
		}
		if err == nil {
			err = a.waitSettled(ctx)
		}
	}
	a.meta.Close()
	return err
}

func (*maintenance) pids() []int { return nil }

// drain drains one server after another until ctx is done.
func (a *maintenance) drain(ctx context.Context) error {
	servers := a.i.target.servers
	for n := 0; ; n++ {
		id := servers[n%len(servers)].ID
		if err := a.change(ctx, id, pb.ChangeDevicesRequest_DRAIN); err != nil {
			return err
		}
		if err := a.waitSettled(ctx); err != nil {
			return err
		}
		if err := a.change(ctx, id, pb.ChangeDevicesRequest_UNDRAIN); err != nil {
			return err
		}
	}
}

func (a *maintenance) change(ctx context.Context, server uint64, change pb.ChangeDevicesRequest_Change) error {
	return a.meta.Do(ctx, func(ctx context.Context, m pb.MetaClient) error {
		_, err := m.ChangeDevices(ctx, &pb.ChangeDevicesRequest{Server: server, Change: change})
		return err
	})
}

// waitSettled waits until no shard is moving or lost.
func (a *maintenance) waitSettled(ctx context.Context) error {
	for idlePolls := 0; idlePolls < 2; {
		var s *pb.RebuildStatusReply
		err := a.meta.Do(ctx, func(ctx context.Context, m pb.MetaClient) (err error) {
			s, err = m.RebuildStatus(ctx, &pb.RebuildStatusRequest{})
			return err
		})
		if err != nil {
			return err
		}
		idlePolls++
		if s.MovingShards+s.LostShards+s.Running > 0 {
			idlePolls = 0
		}
		if err := task.Real.Sleep(ctx, maintenancePoll); err != nil {
			return errs.Wrap(err, "wait for the cell's work")
		}
	}
	return nil
}

// scrub makes all servers scrub as fast as they are allowed to until ctx is done. Without the request, a
// cycle that a server started by itself would continue at its slow pace.
func (a *maintenance) scrub(ctx context.Context) error {
	for {
		if _, err := a.i.target.scrub(ctx, true); err != nil {
			return err
		}
		if err := task.Real.Sleep(ctx, maintenancePoll); err != nil {
			return nil
		}
	}
}

// scrub reports whether any device is being scrubbed. If start is set, it first requests a cycle.
func (t *target) scrub(ctx context.Context, start bool) (running bool, err error) {
	for _, s := range t.servers {
		conn, err := t.control.Get(s.Control)
		if err != nil {
			return false, err
		}
		r, err := pb.NewChunkClient(conn).Scrub(ctx, &pb.ScrubRequest{Start: start})
		if err != nil {
			return false, pb.FromStatus(err)
		}
		running = running || slices.ContainsFunc(r.Devices, (*pb.ScrubDevice).GetRunning)
	}
	return running, nil
}

// waitScrubbed waits for the requested cycles to finish. They would otherwise be measured with the next
// aggressor.
func (t *target) waitScrubbed(ctx context.Context) error {
	for {
		if running, err := t.scrub(ctx, false); !running {
			return err
		}
		if err := task.Real.Sleep(ctx, maintenancePoll); err != nil {
			return errs.Wrap(err, "wait for the cell's work")
		}
	}
}
