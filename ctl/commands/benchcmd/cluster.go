package benchcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"strake/client"
	"strake/ctl/bench/multinode"
	"strake/ctl/bench/multinode/rendezvous"
	"strake/ctl/cli"
	"strake/internal/errs"
)

func (a *app) benchCluster() *cobra.Command {
	var o multinode.Options
	var clean bool
	size := cli.Size(1 << 30)
	c := &cobra.Command{
		Use: "cluster", Short: "measure a cell from many nodes at once, under srun, mpirun or Kubernetes", Args: cli.ExactArgs(0),
		Long: `Run the same cases on many nodes at once. Start the command once on each node, with srun,
mpirun or an Indexed Job, or by hand with --nodes and --rank. The nodes meet in the cell and
begin each case together. Rank 0 prints the total, the slowest node and the topology.

It measures the cell that other commands use, and starts no temporary one. In the case
hotstart, all nodes read one tag. In the others, each node has volumes of its own. They are
named strake-bench.NAME.*, and are removed at the end, or by the next run if this one is killed.
The patterns of policies and standbys skip them.

In JSON, each case has the total and the percentiles of all clients. Its nodes have the same
for each node, over that node's own time. start_spread_ms is an upper bound on the time
between the first and the last node's start. With --repeat, runs_mib_per_s has the total of
each run, and the other figures are those of the median run.`,
		Example: "  strake bench cluster --nodes 2 --rank 0 --cell 10.0.0.1:7400\n" +
			"  salloc --nodes 16 --exclusive srun strake bench cluster\n" +
			"  mpirun -n 16 strake bench cluster --case hotstart --size 64GiB -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if clean {
				return cli.InvalidAsUsage(a.cleanCluster(cmd.Context(), o.Member.Name))
			}
			o.Size = int64(size)
			return cli.InvalidAsUsage(a.runCluster(cmd, o))
		},
	}
	f := c.Flags()
	f.StringVar(&o.Cases, "case", "seqwrite-4m,seqread-4m,hotstart,randread-4k-qd32", "names and patterns, comma-separated, or all: the cases of strake bench --list for a healthy cell")
	f.Float64Var(&o.Seconds, "seconds", 10, "duration of each run of a case")
	f.IntVar(&o.Repeat, "repeat", 1, "runs per case; the report shows the run with the median total")
	f.IntVar(&o.Clients, "clients", 1, "client processes on each node")
	f.IntVar(&o.Depth, "depth", 0, "queue depth of the cases that have none in their name (default: each case's own)")
	f.Var(&size, "size", "working set of each node, and size of the tag of hotstart")
	f.Uint64Var(&o.Seed, "seed", benchSeed, "random seed for the order of offsets")
	f.IntVar(&o.K, "k", 0, "data shards (default: the cell's default)")
	f.IntVar(&o.M, "m", 0, "parity shards (default: the cell's default)")
	f.IntVar(&o.Member.Size, "nodes", 0, "number of nodes (default: from srun or mpirun)")
	f.IntVar(&o.Member.Rank, "rank", 0, "this node's number, from 0 (default: from srun, mpirun or the Job)")
	f.StringVar(&o.Member.Job, "run-id", "", "text that keeps the nodes of two jobs from mixing (default: from Slurm or Open MPI)")
	f.StringVar(&o.Member.Host, "host", "", "this node's name in the report (default: the host name)")
	f.StringVar(&o.Member.Name, "name", "default", "name of the benchmark; those that run at the same time in a tenant need different names")
	f.DurationVar(&o.Member.Wait, "wait", 5*time.Minute, "how long to wait for all nodes to start")
	f.BoolVar(&clean, "clean", false, "only remove the volumes that a killed benchmark of this name has left")
	return c
}

func (a *app) runCluster(cmd *cobra.Command, o multinode.Options) (err error) {
	o.Member.Place, err = placeOf(cmd.Flags(), o.Member.Place)
	if err := cmp.Or(a.RefuseTrace(), o.Check(), err, o.Member.Check()); err != nil {
		return err
	}
	o.Binary, err = os.Executable()
	if err != nil {
		return errs.As(err, errs.Unavailable, "locate the strake executable")
	}
	host, _ := os.Hostname() // It is only a label.
	o.Member.Host, o.Member.Logf = cmp.Or(o.Member.Host, host), a.Infof
	o.Version, o.Class, o.Command = a.Program.Version, a.Config.ProcessClass(), "strake "+shellWords(os.Args[1:])
	return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
		if err := a.exportSettings(); err != nil {
			return err
		}
		o.Address = a.Config.Cell
		r, err := multinode.Run(ctx, cell, o)
		if r == nil {
			return err
		}
		printErr := a.Print(r, func(w io.Writer) { clusterText(w, r) })
		return cmp.Or(err, printErr)
	})
}

// placeOf returns this process's rank and the job's size and ID, as the launcher sets them. Flags override
// the launcher.
func placeOf(flags *pflag.FlagSet, given rendezvous.Place) (rendezvous.Place, error) {
	if flags.Changed("rank") && flags.Changed("nodes") {
		return given, nil // Nodes that are given both flags may belong to different launcher jobs.
	}
	p, err := rendezvous.FindPlace(os.Getenv)
	switch {
	case err != nil:
		return p, err
	case flags.Changed("rank"):
		return p, cli.Usagef("--rank needs --nodes")
	case p.Launcher == "" && given.Size != 1:
		return p, errs.New(errs.InvalidArgument, "find the other nodes", "this process was not started by srun, mpirun or an Indexed Job").
			WithHint("in a batch script, use `srun strake bench cluster`; by hand, give each node --nodes and its own --rank")
	case p.Size == 0 && !flags.Changed("nodes"):
		return p, cli.Usagef("--nodes is required in a Job: set it to the Job's completions")
	case p.Size != 0 && flags.Changed("nodes") && p.Size != given.Size:
		return p, cli.Usagef("--nodes is %d, but %s has started %d: leave it out, or also give --rank", given.Size, p.Launcher, p.Size)
	}
	p.Size, p.Job = cmp.Or(p.Size, given.Size), cmp.Or(given.Job, p.Job)
	return p, nil
}

// exportSettings makes worker processes connect as this one does, wherever its settings came from.
func (a *app) exportSettings() error {
	for key, value := range map[string]string{
		"config": os.DevNull, "cell": a.Config.Cell, "credentials": a.Config.Credentials, "tenant": a.Config.Tenant,
		"class": a.Config.ProcessClass(), "trusted-fabric": strconv.FormatBool(a.Config.TrustedFabric),
	} {
		if err := os.Setenv(cli.VariableOf(key), value); err != nil {
			return errs.As(err, errs.InvalidArgument, "pass on the setting %s", key)
		}
	}
	return nil
}

func (a *app) cleanCluster(ctx context.Context, name string) error {
	return a.WithCell(ctx, func(ctx context.Context, cell *client.Cell) error {
		removed, err := rendezvous.Clean(ctx, cell, name, a.Infof)
		if err != nil {
			return err
		}
		return a.Print(map[string]int{"removed_volumes": removed}, func(w io.Writer) { fmt.Fprintf(w, "volumes removed: %d\n", removed) })
	})
}

// suggestCluster tells a user who has started `strake bench` on many nodes how to get one report.
// Only rank 1 prints the hint, because that rank exists only if there are several nodes.
func (a *app) suggestCluster() {
	if p, err := rendezvous.FindPlace(os.Getenv); err == nil && p.Rank == 1 {
		a.Warnf("each process of this job measures alone; `strake bench cluster` starts them together and gives one report")
	}
}
