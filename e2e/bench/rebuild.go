package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs"
)

const (
	// rebuildPoll is how often a rebuild is looked at, and rebuildStall for how long
	// it may make nothing before the bench gives up.
	rebuildPoll  = 50 * time.Millisecond
	rebuildStall = 5 * time.Minute
	// readerWindow is how long, in seconds, the reader runs between two looks whether
	// the rebuild is over.
	readerWindow = 0.5
)

// Rebuilt is what it took to make a lost server's shards again.
type Rebuilt struct {
	Cell    CellInfo `json:"cell"`
	Machine Machine  `json:"machine"`
	Run     RunInfo  `json:"run"`
	RebuildFigures
	Min RebuildFigures `json:"min"`
	Max RebuildFigures `json:"max"`
}

// RebuildFigures count from when the server is given up until nothing is lost.
type RebuildFigures struct {
	Bytes   float64 `json:"rebuilt_bytes"`
	Seconds float64 `json:"seconds"`
	MiBPerS float64 `json:"mib_per_s"`
	// OfBound is the rate over the survivors' bandwidth / (k+1): a byte made again is k
	// read and one written. 0 unless devices are emulated with a rate.
	OfBound   float64 `json:"ratio_to_bound,omitempty"`
	CPUPerGiB float64 `json:"cpu_s_per_gib"` // of all servers
	// Of 4 KiB reads in the class for inference, in microseconds: with all servers well,
	// with the one gone, and while it is rebuilt. 0 for a rebuild alone.
	Healthy  float64 `json:"healthy_p99_us"`
	Degraded float64 `json:"degraded_p99_us"`
	During   float64 `json:"rebuilding_p99_us"`
	Others   float64 `json:"other_cores_busy"`
}

func (f *RebuildFigures) fields() []*float64 {
	return []*float64{&f.Bytes, &f.Seconds, &f.MiBPerS, &f.OfBound, &f.CPUPerGiB, &f.Healthy, &f.Degraded, &f.During, &f.Others}
}

// Rebuild loses one chunk server of a throwaway cell for ever, a new cell for each run,
// and measures the rebuild: beside a reader, to which it gives way, or alone. Errors are Run's.
func Rebuild(ctx context.Context, o Options, alone bool) (*Rebuilt, error) {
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
	r := &Rebuilt{Machine: thisMachine(), Cell: CellInfo{K: o.K, M: o.M, ChunkServers: o.Chunkds, Counted: o.Chunkds, Sync: "fdatasync on flush", PageCache: "warm", Emulated: o.Emulate}}
	defer prefault(o.Dir, o.Size*int64(o.K+o.M+2)/int64(o.K))()
	var runs []RebuildFigures
	for run := range o.Repeat {
		l := &loss{bench: bench{Options: o, filled: map[string]bool{}, crew: newCrew(o.Binary)}}
		l.tellRun(rebuilding, run, nil)
		err := errors.Join(l.run(ctx, alone), l.end())
		l.crew.close()
		if err != nil {
			return nil, err
		}
		runs, r.Run = append(runs, l.figures), l.runInfo()
	}
	r.RebuildFigures, r.Min, r.Max = summarize(runs)
	r.Machine.OtherCoresBusy = r.Others
	return r, nil
}

// Text writes the result for people.
func (r *Rebuilt) Text(w io.Writer) {
	fmt.Fprintf(w, "one of %d chunk servers is lost at %d+%d; %d cores, %.2f of them kept busy by others\n\n",
		r.Cell.ChunkServers, r.Cell.K, r.Cell.M, r.Machine.Cores, r.Others)
	row := func(name string, f RebuildFigures) []string {
		measured := func(figure float64, text string) string {
			if figure == 0 {
				return "-"
			}
			return text
		}
		cells := []string{name, bytesText(f.Bytes), fmt.Sprintf("%.1f", f.Seconds), fmt.Sprintf("%.1f", f.MiBPerS),
			measured(f.OfBound, fmt.Sprintf("%.2f", f.OfBound)), fmt.Sprintf("%.2f", f.CPUPerGiB)}
		for _, p99 := range []float64{f.Healthy, f.Degraded, f.During} {
			cells = append(cells, measured(p99, micros(p99)))
		}
		return cells
	}
	rows := [][]string{row("median", r.RebuildFigures)}
	if r.Min != r.Max {
		rows = append(rows, row("least", r.Min), row("greatest", r.Max))
	}
	columns(w, "RUNS,REBUILT,SECONDS,MiB/s,OF BOUND,CPU s/GiB,READ p99 us,DEGRADED p99,REBUILDING p99", rows)
}

// loss is one run of Rebuild.
type loss struct {
	bench
	reader  *hand // nil: the rebuild is alone
	figures RebuildFigures
}

func (l *loss) run(ctx context.Context, alone bool) (err error) {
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
	server, err := l.lose(ctx)
	if err != nil {
		return err
	}
	return l.rebuild(ctx, server)
}

func (l *loss) besideReader(ctx context.Context, volume string) (err error) {
	if l.reader, err = l.hireVictim(ctx, victims()[0], volume); err != nil {
		return err
	}
	defer l.reader.dismiss()
	once := func() bool { return false }
	if l.figures.Healthy, err = l.read(ctx, l.Seconds, once); err != nil {
		return err
	}
	server, err := l.lose(ctx)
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
	err = l.rebuild(ctx, server, l.reader.pid())
	over.Store(true)
	return errors.Join(err, beside.Wait())
}

// read has the reader run for a window, and for more while more says so; it gives the
// p99 of all of them.
func (l *loss) read(ctx context.Context, seconds float64, more func() bool) (float64, error) {
	var tallies []*tally
	for len(tallies) == 0 || more() {
		r, err := l.reader.do(ctx, order{Do: orderRun, Seconds: seconds})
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

// lose kills a server that holds a typical share, and gives its id.
func (l *loss) lose(ctx context.Context) (uint64, error) {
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

// rebuild gives the server up and reads the meters around what follows.
func (l *loss) rebuild(ctx context.Context, server uint64, clients ...int) error {
	meter := l.target.with(clients)
	before, err := meter.read()
	if err != nil {
		return err
	}
	if _, err := l.target.cell.ChangeServer(ctx, server, client.RemoveDevices); err != nil {
		return err
	}
	bytes, err := l.whole(ctx)
	if err != nil {
		return err
	}
	after, err := meter.read()
	if err != nil {
		return err
	}
	f, used := &l.figures, after.used(before)
	f.Bytes, f.Seconds, f.Others = float64(bytes), after.at.Sub(before.at).Seconds(), after.othersBusy(before)
	f.MiBPerS, f.CPUPerGiB = ratio(f.Bytes/mib, f.Seconds), ratio(used[roleChunkd]+used[roleMeta], f.Bytes/gib)
	if shape, err := vfs.ParseShape(l.Emulate); err == nil {
		f.OfBound = ratio(f.MiBPerS*mib, float64(shape.Read)*float64(l.Chunkds-1)/float64(l.K+1))
	}
	return nil
}

// whole waits until all that was lost is made again, and gives its bytes.
func (l *loss) whole(ctx context.Context) (uint64, error) {
	for shards, moved := uint64(0), time.Now(); ; time.Sleep(rebuildPoll) {
		switch s, err := l.target.cell.Rebuild(ctx); {
		case err != nil, s.RebuiltShards > 0 && s.LostShards+s.Running == 0:
			return s.RebuiltBytes, err
		case s.RebuiltShards > shards:
			shards, moved = s.RebuiltShards, time.Now()
		case time.Since(moved) > rebuildStall:
			return 0, errs.New(errs.Unavailable, "wait for the rebuild", "none of %d lost shards was made in %v: %s", s.LostShards, rebuildStall, s.LastError)
		}
	}
}
