package benchcmd

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/bench"
	"strake/ctl/bench/replay"
	"strake/ctl/bench/train"
	"strake/ctl/cli"
	"strake/ctl/profile"
	"strake/ctl/profile/iotrace"
	"strake/internal/errs"
)

// errEnough stops reading a trace when the --requests limit is reached.
var errEnough = errors.New("enough requests")

type replayFlags struct {
	replay.Options
	cell     bench.Options // options of the temporary cell
	size     cli.Size
	requests int64
	only     string
}

func (a *app) benchReplay() *cobra.Command {
	o := replayFlags{cell: bench.Options{Clients: 1, Repeat: 1, Seconds: 1}, size: 4 << 30}
	c := &cobra.Command{
		Use: "replay FILE", Short: "replay an I/O trace on a new volume", Args: cli.ExactArgs(1),
		Long: `Send the requests of a trace to a volume at their recorded times, and report throughput and
latency. FILE is any trace that "strake profile" reads.

The replay creates its own volume, writes the blocks that the trace reads, and removes the volume
at the end. It never opens an existing volume, or a file or device that the trace names. It runs
in a temporary cell unless --cell is on the command line.`,
		Example: "  strake bench replay train.trace\n  strake bench replay job.iolog --speed 0 --depth 64 -o json\n" +
			"  strake bench replay nvme0n1.txt.gz --cell 10.0.0.1:7400 --class inference --size 100GiB",
		RunE: func(cmd *cobra.Command, args []string) error { return a.replay(cmd, args[0], o) },
	}
	f := c.Flags()
	f.Float64Var(&o.Speed, "speed", 1, "pace relative to the trace; 0: as fast as the depth allows")
	f.IntVar(&o.Depth, "depth", 0, "the most requests in flight (default: the trace's maximum, or 32 if it records none)")
	f.Int64Var(&o.requests, "requests", 0, "replay only this many requests from the start (default: all)")
	f.StringVar(&o.only, "only", "", cli.OnlyUsage)
	f.Var(&o.size, "size", "refuse a trace whose working set is larger, because the cell has to store it")
	f.StringVar(&o.Volume, "volume", "", "name of the volume to create and remove; it must not exist (default: strake-bench.replay- and random letters)")
	f.StringVar(&o.Class, "class", "", "QoS class of the volume (default: training)")
	f.IntVar(&o.K, "k", 0, "data shards (default: the cell's default, 4 with six servers)")
	f.IntVar(&o.M, "m", 0, "parity shards (default: the cell's default, 2 with six servers)")
	f.IntVar(&o.cell.Chunkds, "chunkds", 6, "chunk servers in the temporary cell")
	f.StringVar(&o.cell.Dir, "dir", "", "directory for the temporary cell and a copy of the requests (default: the system's temporary directory)")
	f.StringVar(&o.cell.Emulate, "emulate-device", "", "throttle the temporary cell's devices: read=60MiB,write=60MiB,iops=4000,latency=100us")
	return c
}

func (a *app) checkReplay(cmd *cobra.Command, o *replayFlags) error {
	switch changed := cmd.Flags().Changed; {
	case a.Tracing():
		return cli.Usagef("--trace cannot be used with a replay")
	case !(o.Speed == 0 || o.Speed >= 1e-3 && o.Speed <= 1e6):
		return cli.Usagef("--speed %g: must be 0, or from 0.001 to 1000000", o.Speed)
	case o.Depth < 0 || o.Depth > replay.MaxDepth:
		return cli.Usagef("--depth %d: must be from 1 to %d", o.Depth, replay.MaxDepth)
	case o.requests < 0:
		return cli.Usagef("--requests %d: must not be negative", o.requests)
	case changed("k") != changed("m"):
		return cli.Usagef("--k and --m must be given together")
	case changed("cell") && (changed("chunkds") || changed("emulate-device")):
		return cli.Usagef("--chunkds and --emulate-device apply only to a temporary cell, not to --cell")
	case changed("cell"):
		return nil
	case o.K+o.M > o.cell.Chunkds:
		return cli.Usagef("%d+%d needs --chunkds %d or more", o.K, o.M, o.K+o.M)
	}
	o.cell.Size = int64(benchSize) // unused by a replay, but must pass validation
	return a.benchOptions(cmd, &o.cell)
}

func (a *app) replay(cmd *cobra.Command, path string, o replayFlags) error {
	if err := a.checkReplay(cmd, &o); err != nil {
		return err
	}
	plan, err := replay.NewPlan(o.cell.Dir, int64(o.size))
	if err != nil {
		return err
	}
	defer plan.Close()
	recorded, err := a.readPlan(cmd, path, o, plan)
	if err != nil {
		return err
	}
	o.Progress = func(phase string, bytes int64) (func(int64), func()) {
		p := a.NewProgress(phase, bytes)
		return p.Add, p.Finish
	}
	run := func(ctx context.Context, cell *client.Cell) error {
		r, err := replay.Run(ctx, cell, plan, recorded, o.Options)
		if err != nil {
			return err
		}
		return a.Print(r, r.Text)
	}
	if cmd.Flags().Changed("cell") {
		return a.WithCell(cmd.Context(), run)
	}
	a.Infof("starting a temporary cell")
	return bench.InTemporaryCell(cmd.Context(), o.cell, func(cell train.Cell) error {
		a.Config.Cell, a.Config.Credentials, a.Config.Tenant, o.Prepared = cell.Address, a.temporaryCredentials, "", cell.Evict
		return a.WithCell(cmd.Context(), run)
	})
}

// readPlan reads a trace into plan, and returns the profile of what it has read.
func (a *app) readPlan(cmd *cobra.Command, path string, o replayFlags, plan *replay.Plan) (*profile.Profile, error) {
	var analyzer profile.Analyzer
	var refused error // an error from plan, which is not caused by the line that is being read
	info, err := a.ReadIOTrace(cmd, path, o.only, func(r iotrace.Record) error {
		if o.requests > 0 && plan.Requests() == o.requests {
			return errEnough
		}
		analyzer.Add(r)
		refused = plan.Add(r)
		return refused
	})
	if refused != nil {
		return nil, errs.Wrap(refused, "replay %s", cli.InputName(path))
	}
	if err != nil && !errors.Is(err, errEnough) {
		return nil, err
	}
	return analyzer.Profile(cli.InputName(path), info), nil
}
