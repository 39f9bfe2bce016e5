package benchcmd

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"strake/ctl/bench"
	"strake/ctl/bench/cases"
	"strake/ctl/bench/report"
	"strake/ctl/bench/worker"
	"strake/ctl/cli"
	"strake/ctl/devcell"
	"strake/internal/errs"
	"strake/internal/identity"
)

const (
	benchSize = cli.Size(512 << 20) // size of the working set
	benchSeed = 1

	cacheUsage = "where reads come from: cold (the disk, verified) or warm (the servers' caches)"

	// plainInShell holds the characters that need no quoting in a shell.
	plainInShell = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_=+,./:@%"
)

func (a *app) benchCommand() *cobra.Command {
	var o bench.Options
	var list bool
	c := &cobra.Command{
		Use: "bench", Short: "measure throughput, latency and CPU time against a bare TCP baseline", Args: cli.ExactArgs(0),
		Long: `Benchmark a cell. Without --cell, a temporary cell of one metadata server and six chunk
servers, each a local process, is started and removed at the end. Each case runs right
after its ceiling, a baseline of bare TCP between two processes: on a busy machine the
ratio is more reliable than the rate. CPU time is the total of all processes.

With --cache cold, reads bypass the servers' caches, the kernel's counters must confirm that
they came from the disk, and each case is also compared with direct reads of a bare file.

--list prints the case names. --case takes names and patterns such as 'randread-*'.
The default, all, leaves out the slow cases: limping-* and gap-* slow down or kill a server,
aged-* read a volume after random overwrites, and large-* read ten times --size.

All clients run on this machine. To measure from many nodes, use strake bench cluster.`,
		Example: "  strake bench --case seqread-4m --seconds 5\n  strake bench --case 'randread-*,degraded-randread-*' --repeat 5 -o json\n" +
			"  strake bench --cache cold --dir /mnt/nvme --size 1GiB --case 'seqread-4m,aged-*seqread-4m'\n" +
			"  strake bench --case seqread-4m --clients 16\n  strake bench --cell 10.0.0.1:7400 --volume bench --case all",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if list {
				names := cases.Names()
				return a.Print(names, func(w io.Writer) { fmt.Fprintln(w, strings.Join(names, "\n")) })
			}
			a.suggestCluster()
			r, err := a.bench(cmd, o)
			if err != nil {
				return err
			}
			return a.Print(r, func(w io.Writer) { r.Text(w) })
		},
	}
	benchFlags(c, &o)
	c.Flags().StringVar(&o.Cache, "cache", bench.Warm, cacheUsage)
	c.Flags().BoolVar(&list, "list", false, "list the cases without running them")
	c.AddCommand(a.benchCluster())
	for _, sub := range []*cobra.Command{a.benchReport(), a.benchInterference(), a.benchRebuild(), a.benchTrain(), a.benchCheckpoint(), a.benchKV(), a.benchReplay()} {
		c.AddCommand(a.withTLSFlag(sub))
	}
	c.AddCommand(a.benchWorker())
	return a.withTLSFlag(c)
}

// benchFlags adds the flags that `strake bench` and `strake bench report` share.
func benchFlags(c *cobra.Command, o *bench.Options) {
	f := c.Flags()
	f.StringVar(&o.Cases, "case", "all", "names and patterns, comma-separated (see strake bench --list), or all: every case but limping-*, gap-*, aged-* and large-*")
	f.Float64Var(&o.Seconds, "seconds", 5, "duration of each run of a case")
	f.IntVar(&o.Repeat, "repeat", 1, "runs per case; results show the median, minimum and maximum")
	f.IntVar(&o.Clients, "clients", 1, "number of concurrent client processes")
	f.IntVar(&o.Depth, "depth", 0, "queue depth of the cases that have none in their name (default: each case's own)")
	f.DurationVar(&o.Idle, "idle", time.Minute, "how long the aged volume is idle before the aged-idle-* cases")
	bytes := benchSize
	f.Var(&bytes, "size", "working set for reads, written once beforehand; writes use half of it")
	f.Uint64Var(&o.Seed, "seed", benchSeed, "random seed for the order of offsets")
	f.IntVar(&o.K, "k", 0, "data shards (default: the cell's default, 4 with six servers)")
	f.IntVar(&o.M, "m", 0, "parity shards (default: the cell's default, 2 with six servers)")
	f.IntVar(&o.Chunkds, "chunkds", 6, "chunk servers in the temporary cell")
	f.IntVar(&o.Metas, "metas", 1, "metadata servers in the temporary cell: 1, 3 or 5")
	f.StringVar(&o.Dir, "dir", "", "data directory of the temporary cell (default: the system's temporary directory)")
	f.StringVar(&o.Emulate, "emulate-device", "", "throttle the temporary cell's devices: read=60MiB,write=60MiB,iops=4000,latency=100us")
	f.StringVar(&o.Volume, "volume", "", "with --cell: the volume to create, measure and remove; patterns of policies skip a name that begins with strake-bench.")
	f.BoolVar(&o.Overwrite, "yes", false, "overwrite the volume if it exists")
	f.StringVar(&o.Profile, "profile", "", "write CPU profiles of the clients to this directory")
	_ = f.MarkHidden("profile")
	c.PreRun = func(*cobra.Command, []string) { o.Size = int64(bytes) }
}

// bench runs the benchmark that the flags describe. The global --cell flag selects an existing cell.
func (a *app) bench(cmd *cobra.Command, o bench.Options) (*report.Result, error) {
	if err := a.benchOptions(cmd, &o); err != nil {
		return nil, err
	}
	o.Cache = strings.ToLower(strings.TrimSpace(o.Cache))
	r, err := bench.Run(cmd.Context(), o)
	return r, cli.InvalidAsUsage(err)
}

// benchOptions fills in the options that every benchmark needs beyond its own flags.
func (a *app) benchOptions(cmd *cobra.Command, o *bench.Options) error {
	if err := a.RefuseTrace(); err != nil {
		return err
	}
	binary, err := os.Executable()
	if err != nil {
		return errs.As(err, errs.Unavailable, "locate the strake executable")
	}
	if o.Chunkds < 2 || o.Chunkds > devcell.MaxServers {
		return cli.Usagef("--chunkds %d: must be from 2 to %d", o.Chunkds, devcell.MaxServers)
	}
	credentials := a.temporaryCredentials
	if cmd.Flags().Changed("cell") {
		o.Cell, credentials = a.Config.Cell, a.Config.Credentials
	}
	// The worker processes inherit these variables too.
	if err := cmp.Or(os.Setenv(identity.Variable, credentials), os.Setenv(cli.VariableOf("trusted-fabric"), strconv.FormatBool(a.Config.TrustedFabric))); err != nil {
		return errs.As(err, errs.InvalidArgument, "pass on the credentials")
	}
	if host, _ := a.RDMAHost(nil); host != nil {
		a.Infof("data connections have --rdma %s; the ceilings, such as VS TCP, are bare TCP on this machine", a.Config.RDMA.Mode)
	}
	o.Binary, o.Version, o.Commit, o.Progress = binary, a.Program.Version, a.Program.Commit, a.benchProgress()
	o.Command = "strake " + shellWords(os.Args[1:])
	return nil
}

// shellWords joins arguments, quoted so that a shell reads them back unchanged.
func shellWords(args []string) string {
	words := make([]string, 0, len(args))
	for _, a := range args {
		if strings.Trim(a, plainInShell) != "" || a == "" {
			a = "'" + strings.ReplaceAll(a, "'", `'\''`) + "'"
		}
		words = append(words, a)
	}
	return strings.Join(words, " ")
}

// benchProgress returns a function that prints each run and its result to stderr. With -o json it prints nothing.
func (a *app) benchProgress() func(bench.Event) {
	if a.JSON() {
		return func(bench.Event) {}
	}
	return func(e bench.Event) {
		switch {
		case e.Run == 0:
			fmt.Fprintf(a.Err, "%s ...\n", e.Case)
		case e.Figures == nil:
			fmt.Fprintf(a.Err, "%-34s %d/%d ...\n", e.Case, e.Run, e.Of)
		default:
			fmt.Fprintf(a.Err, "%-34s %d/%d  %8.1f MiB/s  %9.0f IOPS  p50 %.0f us  p99 %.0f us  %.2f of the ceiling\n",
				e.Case, e.Run, e.Of, e.Figures.MiBPerS, e.Figures.IOPS, e.Figures.P50, e.Figures.P99, e.Figures.RatioToCeiling)
		}
	}
}

// benchWorker returns the hidden command that a benchmark runs in a separate process to generate load.
func (a *app) benchWorker() *cobra.Command {
	return &cobra.Command{
		Use: "worker", Short: "generate the load that the benchmark requests on stdin", Args: cli.ExactArgs(0), Hidden: true,
		Example: "  strake bench worker",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return worker.Serve(cmd.Context(), cmd.InOrStdin(), a.Out)
		},
	}
}
