package bench

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/ctl/bench/cases"
	"strake/ctl/bench/report"
	"strake/ctl/bench/worker"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs"
)

const (
	// rebuildPoll is the interval at which a rebuild is polled. rebuildStall is how long it may make no
	// progress before the benchmark fails.
	rebuildPoll  = 50 * time.Millisecond
	rebuildStall = 5 * time.Minute
	// readerWindow is how many seconds the reader runs between two checks of whether the rebuild has finished.
	readerWindow = 0.5
)

// Rebuild permanently removes one chunk server from a temporary cell, and measures the
// rebuild alone or concurrently with a high-priority reader. Each run uses a new cell. It returns the same
// errors as Run.
func Rebuild(ctx context.Context, o Options, alone bool) (*report.Rebuilt, error) {
	if o.Cell != "" {
		return nil, errs.New(errs.InvalidArgument, "bench rebuild", "it destroys a server: a cell that is in use can't be measured").WithHint("leave --cell out")
	}
	if o.K < 1 || o.M < 1 {
		return nil, errs.New(errs.InvalidArgument, "bench rebuild", "geometry %d+%d: a rebuild needs data and parity", o.K, o.M).WithHint("--k 4 --m 2")
	}
	if o.Chunkds <= o.K+o.M {
		return nil, errs.New(errs.InvalidArgument, "bench rebuild", "%d servers less one have no place for %d+%d", o.Chunkds, o.K, o.M).
			WithHint("--chunkds %d or more", o.K+o.M+1)
	}
	if n := o.ShardLength; n != 0 && (n < layout.FirstShardLength || n > layout.MaxShardLength || n&(n-1) != 0) {
		return nil, errs.New(errs.InvalidArgument, "bench rebuild", "shards of %d bytes", n).WithHint("--shard-length takes a power of two from 4MiB to 1GiB")
	}
	if err := o.check(); err != nil {
		return nil, err
	}
	r := &report.Rebuilt{Machine: thisMachine(), Cell: report.CellInfo{K: o.K, M: o.M, ChunkServers: o.Chunkds, Counted: o.Chunkds, Sync: "fdatasync on flush", PageCache: "warm", Emulated: o.Emulate}}
	defer worker.Prefault(o.Dir, o.Size*int64(o.K+o.M+2)/int64(o.K))()
	var runs []report.RebuildFigures
	for run := range o.Repeat {
		l := &rebuildRun{bench: bench{Options: o, filled: map[string]bool{}, launcher: worker.NewLauncher(o.Binary)}}
		l.notifyRun(cases.Rebuilding, run, nil)
		err := errors.Join(l.run(ctx, alone), l.end())
		l.launcher.Close()
		if err != nil {
			return nil, err
		}
		runs, r.Run = append(runs, l.figures), l.runInfo()
	}
	r.RebuildFigures, r.Min, r.Max = report.Summarize(runs)
	r.Machine.OtherCoresBusy = r.Others
	return r, nil
}

// rebuildRun is one run of Rebuild.
type rebuildRun struct {
	bench
	reader  *worker.Process // nil means the rebuild runs without a reader
	figures report.RebuildFigures
}

func (l *rebuildRun) run(ctx context.Context, alone bool) (err error) {
	if l.target, err = newTarget(ctx, l.Options); err != nil {
		return err
	}
	volume, err := l.readVolume(ctx)
	if err != nil {
		return err
	}
	if !alone {
		return l.besideReader(ctx, volume)
	}
	server, err := l.killTypicalServer(ctx)
	if err != nil {
		return err
	}
	return l.rebuild(ctx, server)
}

func (l *rebuildRun) besideReader(ctx context.Context, volume string) (err error) {
	if l.reader, err = l.startVictim(ctx, cases.Victims()[0], volume); err != nil {
		return err
	}
	defer l.reader.Stop()
	once := func() bool { return false }
	if l.figures.Healthy, err = l.read(ctx, l.Seconds, once); err != nil {
		return err
	}
	server, err := l.killTypicalServer(ctx)
	if err != nil {
		return err
	}
	if l.figures.Degraded, err = l.read(ctx, l.Seconds, once); err != nil {
		return err
	}
	var over atomic.Bool
	var beside errgroup.Group
	beside.Go(func() (err error) {
		l.figures.During, err = l.read(ctx, readerWindow, func() bool { return !over.Load() })
		return err
	})
	err = l.rebuild(ctx, server, l.reader.PID())
	over.Store(true)
	return errors.Join(err, beside.Wait())
}

// read runs the reader for one window, and for further windows while more returns true. It returns the p99
// latency over all of them.
func (l *rebuildRun) read(ctx context.Context, seconds float64, more func() bool) (float64, error) {
	var tallies []*worker.Measurement
	for len(tallies) == 0 || more() {
		r, err := l.reader.Do(ctx, worker.Request{Do: worker.DoRun, Seconds: seconds})
		if err != nil {
			return 0, err
		}
		tallies = append(tallies, r.Tally)
	}
	s, err := newSample(tallies)
	if err != nil {
		return 0, err
	}
	return s.P99, nil
}

// killTypicalServer kills a server that holds a typical share of the data, and returns its id.
func (l *rebuildRun) killTypicalServer(ctx context.Context) (uint64, error) {
	p, _, err := l.typical(ctx)
	if err != nil {
		return 0, err
	}
	at := slices.IndexFunc(l.target.servers, func(s client.ServerInfo) bool { return s.Address == p.Addr })
	if at < 0 {
		return 0, errs.New(errs.Unavailable, "lose a server", "the cell knows none at %s", p.Addr)
	}
	id := l.target.servers[at].ID
	return id, l.target.stopOne(ctx, p)
}

// rebuild removes the server's devices, and reads the meters before and after the resulting rebuild.
func (l *rebuildRun) rebuild(ctx context.Context, server uint64, clients ...int) error {
	meter := l.target.with(clients)
	before, err := meter.Read()
	if err != nil {
		return err
	}
	if _, err := l.target.cell.ChangeServer(ctx, server, client.RemoveDevices); err != nil {
		return err
	}
	bytes, err := l.waitRebuilt(ctx)
	if err != nil {
		return err
	}
	after, err := meter.Read()
	if err != nil {
		return err
	}
	f, used := &l.figures, after.Used(before)
	f.Bytes, f.Seconds, f.Others = float64(bytes), after.At.Sub(before.At).Seconds(), after.OthersBusy(before)
	f.MiBPerS, f.CPUPerGiB = report.Ratio(f.Bytes/cases.MiB, f.Seconds), report.Ratio(used[RoleChunkd]+used[RoleMeta], f.Bytes/cases.GiB)
	if shape, err := vfs.ParseShape(l.Emulate); err == nil {
		f.OfBound = report.Ratio(f.MiBPerS*cases.MiB, float64(shape.Read)*float64(l.Chunkds-1)/float64(l.K+1))
	}
	return nil
}

// waitRebuilt waits until every lost shard is rebuilt, and returns the number of rebuilt bytes.
func (l *rebuildRun) waitRebuilt(ctx context.Context) (uint64, error) {
	for shards, moved := uint64(0), time.Now(); ; time.Sleep(rebuildPoll) {
		switch s, err := l.target.cell.Rebuild(ctx); {
		case err != nil, s.RebuiltShards > 0 && s.LostShards+s.Running == 0:
			return s.RebuiltBytes, err
		case s.RebuiltShards > shards:
			shards, moved = s.RebuiltShards, time.Now()
		case time.Since(moved) > rebuildStall:
			return 0, errs.New(errs.Unavailable, "wait for the rebuild", "none of %d lost shards was rebuilt in %v: %s", s.LostShards, rebuildStall, s.LastError)
		}
	}
}
