package benchcmd

import (
	"github.com/spf13/cobra"

	"strake/ctl/bench"
	"strake/ctl/cli"
)

func (a *app) benchRebuild() *cobra.Command {
	o := bench.Options{Clients: 1, Seed: benchSeed}
	bytes, shardLength := cli.Size(2<<30), cli.Size(64<<20)
	var alone bool
	c := &cobra.Command{
		Use: "rebuild", Short: "measure rebuild throughput and its effect on read latency", Args: cli.ExactArgs(0),
		Long: `Fill a volume in a temporary cell, kill one chunk server, mark it lost, and measure the rebuild:
its rate, the servers' CPU time, and the p99 latency of 4 KiB inference reads before the failure,
after it and during the rebuild. On emulated devices the rate is compared with its upper bound,
the surviving devices' bandwidth / (k+1).`,
		Example: "  strake bench rebuild --size 4GiB\n  strake bench rebuild --emulate-device " + matrixDevices + " --repeat 3 -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := a.temporaryCellOptions(cmd, &o, bytes); err != nil {
				return err
			}
			o.ShardLength = int64(shardLength)
			r, err := bench.Rebuild(cmd.Context(), o, alone)
			if err != nil {
				return cli.InvalidAsUsage(err)
			}
			return a.Print(r, r.Text)
		},
	}
	f := c.Flags()
	f.Float64Var(&o.Seconds, "seconds", 5, "how long to measure reads before and after the failure")
	f.IntVar(&o.Repeat, "repeat", 1, "number of runs, each in a new cell; results show the median, minimum and maximum")
	f.Var(&bytes, "size", "volume size")
	f.Var(&shardLength, "shard-length", "maximum shard size, a power of two from 4MiB to 1GiB; small shards give a small volume as many as a full server has")
	f.BoolVar(&alone, "alone", false, "run without the reader, which has priority over the rebuild")
	f.IntVar(&o.K, "k", 4, "data shards")
	f.IntVar(&o.M, "m", 2, "parity shards")
	f.IntVar(&o.Chunkds, "chunkds", 8, "number of chunk servers, including the one that fails")
	f.StringVar(&o.Emulate, "emulate-device", "", "emulated bandwidth, IOPS and latency of each device; empty: no emulation")
	f.StringVar(&o.Dir, "dir", "", "data directory of the cell (default: memory for emulated devices, otherwise the temporary directory)")
	return c
}
