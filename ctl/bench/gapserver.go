package bench

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/ctl/bench/cases"
	"strake/ctl/bench/localcell"
	"strake/ctl/bench/report"
	"strake/ctl/bench/worker"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
	"strake/proto/rpc"
)

const (
	// faultSeconds is how many seconds the loads run beyond --seconds. It is long enough for a chunk server
	// to be declared down, or for another metadata server to become leader.
	faultSeconds = 3.0
	// gapPoll is the polling interval after a fault.
	gapPoll = 20 * time.Millisecond
	// gapSegments is the maximum number of a volume's segments to list.
	gapSegments = 1000
)

// gapWorkers is the writer and the reader that run while faults are injected. They measure each fault's
// gap, which is the longest interval without a durable write, and its slowest read.
type gapWorkers struct {
	*bench
	group  worker.Group // the writer, then the reader
	volume string       // the writer's volume
}

// gapWorkers starts both workers and makes them open their volumes. The caller must stop the group.
func (b *bench) gapWorkers(ctx context.Context, fault string) (*gapWorkers, error) {
	var jobs []*worker.Job
	for _, c := range gapLoads(fault) {
		one, _, err := b.jobs(ctx, c)
		if err != nil {
			return nil, err
		}
		jobs = append(jobs, one[0])
	}
	t, err := b.launcher.StartGroup(len(jobs))
	if err != nil {
		return nil, err
	}
	if _, err = t.All(ctx, func(i int) worker.Request { return worker.Request{Do: worker.DoOpen, Job: jobs[i]} }); err != nil {
		t.Stop()
	}
	return &gapWorkers{bench: b, group: t, volume: jobs[0].Volume}, err
}

// runTrial runs both loads, kills or pauses a server during the run, and brings it back. It then verifies the written data.
func (t *gapWorkers) runTrial(ctx context.Context, g *report.Gap, i int) error {
	if _, err := t.group.All(ctx, worker.Same(worker.Request{Do: worker.DoWarm})); err != nil {
		return err
	}
	server, err := t.chooseServer(ctx, g.Name, i)
	if err != nil {
		return err
	}
	incarnations := t.incarnations(ctx, server)
	stallMonitor, err := worker.WatchStalls(t.target.dir)
	if err != nil {
		return err
	}
	reports, recoveryTime, err := t.runWithFault(ctx, g.Name, server)
	if stopErr := stallMonitor.Stop(); err == nil {
		err = stopErr
	}
	if err != nil {
		return err
	}
	stall := reports[0].Tally.Gap
	if g.Name == cases.GapStopIdle {
		stall = reports[0].Tally.Slowest
	}
	addGap(g, stall, reports[1].Tally.Slowest, stallMonitor)
	if g.Name == cases.GapLeader {
		g.Backs = append(g.Backs, millisOf(recoveryTime))
	}
	if err := t.undoFault(ctx, g.Name, server, incarnations); err != nil {
		return err
	}
	_, err = t.group.All(ctx, worker.Same(worker.Request{Do: worker.DoCheck}))
	return err
}

// runWithFault runs the loads and injects the fault after a third of the time. If the fault
// kills the leader, recoveryTime is the time until a volume can be opened again.
func (t *gapWorkers) runWithFault(ctx context.Context, name string, server *localcell.Process) (reports []worker.Reply, recoveryTime time.Duration, err error) {
	fault := server.Kill
	if pauses(name) {
		fault = server.Pause
	}
	var group errgroup.Group
	timer := time.NewTimer(time.Duration(t.Seconds / 3 * float64(time.Second)))
	defer timer.Stop()
	group.Go(func() error {
		<-timer.C
		begun := time.Now()
		if err := fault(); err != nil {
			return errs.As(err, errs.Unavailable, "make the fault")
		}
		if name != cases.GapLeader {
			return nil
		}
		err := t.reopen(ctx)
		recoveryTime = time.Since(begun)
		return err
	})
	reports, err = t.group.All(ctx, worker.Same(worker.Request{Do: worker.DoRun, Seconds: t.Seconds + faultSeconds}))
	if faultErr := group.Wait(); err == nil {
		err = faultErr
	}
	return reports, recoveryTime, err
}

// reopen opens a volume for writing from a new client with no cached state.
func (b *bench) reopen(ctx context.Context) error {
	cell, err := client.Dial(ctx, client.Config{Addresses: b.target.address})
	if err != nil {
		return err
	}
	defer cell.Close()
	v, err := cell.Open(ctx, b.volumeName(), client.OpenOptions{Write: true})
	if err != nil {
		return err
	}
	return v.CloseContext(ctx)
}

// chooseServer chooses the server to fail. It is the metadata leader or, in rotation, one of the chunk servers that
// hold a shard of the writer's open segment.
func (t *gapWorkers) chooseServer(ctx context.Context, name string, i int) (*localcell.Process, error) {
	localCluster := t.target.localCluster
	if name == cases.GapLeader {
		p, err := localCluster.Leader(ctx)
		return p, errs.As(err, errs.Unavailable, "find the leader")
	}
	holders, err := t.holders(ctx, t.volume)
	if err != nil {
		return nil, err
	}
	for n := range localCluster.Chunkds {
		if p := localCluster.Chunkds[(i+n)%len(localCluster.Chunkds)]; holders[p.Addr] {
			return p, nil
		}
	}
	return nil, errs.New(errs.NotFound, "choose a server", "none holds a shard of volume %s", t.volume)
}

// holders returns the addresses of the servers that hold a shard of the volume's oldest unsealed segment,
// which is the one that its writer appends to.
func (b *bench) holders(ctx context.Context, volume string) (map[string]bool, error) {
	v, err := b.target.cell.Volume(ctx, volume)
	if err != nil {
		return nil, err
	}
	meta, err := rpc.NewMeta(b.target.address, b.target.control.Policy())
	if err != nil {
		return nil, err
	}
	defer meta.Close()
	holders := map[string]bool{}
	return holders, meta.Do(ctx, func(ctx context.Context, m pb.MetaClient) error {
		r, err := m.ListSegments(ctx, &pb.ListSegmentsRequest{Volume: v.ID, Most: gapSegments})
		if err != nil {
			return err
		}
		clear(holders)
		for _, s := range r.Segments {
			if s.Seal == nil && !s.Map {
				addHolders(holders, s, r.Servers)
				return nil
			}
		}
		return nil
	})
}

func addHolders(holders map[string]bool, s *pb.Segment, servers []*pb.ServerAddress) {
	for _, p := range s.Placements {
		for _, a := range servers {
			if a.Server == p.Server {
				holders[a.DataAddress] = true
			}
		}
	}
}

// incarnations returns the sum of the incarnations of a chunk server's devices, or 0 if it is not up.
func (b *bench) incarnations(ctx context.Context, p *localcell.Process) (sum layout.Incarnation) {
	servers, err := b.target.cell.Servers(ctx)
	for _, s := range servers {
		if err != nil || s.Address != p.Addr || s.State != "up" {
			continue
		}
		for _, d := range s.Devices {
			sum += layout.Incarnation(d.Incarnation)
		}
	}
	return sum
}

// undoFault undoes the fault and waits until the server has rejoined the cell.
func (b *bench) undoFault(ctx context.Context, name string, p *localcell.Process, before layout.Incarnation) error {
	restore := func() error { return p.Restart() }
	if pauses(name) {
		restore = p.Resume
	}
	if err := restore(); err != nil {
		return errs.As(err, errs.Unavailable, "resume the server")
	}
	for name == cases.GapKill && b.incarnations(ctx, p) <= before {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(gapPoll):
		}
	}
	if err := b.target.localCluster.WaitHealthy(ctx); err != nil {
		return errs.As(err, errs.Unavailable, "wait for the server")
	}
	return b.target.refresh(ctx)
}
