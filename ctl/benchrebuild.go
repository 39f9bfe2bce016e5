package ctl

import (
	"github.com/spf13/cobra"

	"strake/e2e/bench"
)

func (a *app) benchRebuild() *cobra.Command {
	o := bench.Options{Clients: 1, Seed: benchSeed}
	bytes, shardLength := size(2<<30), size(64<<20)
	var alone bool
	c := &cobra.Command{
		Use: "rebuild", Short: "measure how fast a lost server is made again, and what a reader feels of it", Args: exactArgs(0),
		Long: `Fill a volume in a throwaway cell, kill one chunk server, give it up, and measure the rebuild:
its rate, the servers' processor time, and the p99 of 4 KiB inference reads before the loss,
after it and during the rebuild. On emulated devices the rate is held against its bound,
the survivors' bandwidth / (k+1).`,
		Example: "  strake bench rebuild --size 4GiB\n  strake bench rebuild --emulate-device " + matrixDevices + " --repeat 3 -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := a.throwaway(cmd, &o, bytes); err != nil {
				return err
			}
			o.ShardLength = int64(shardLength)
			r, err := bench.Rebuild(cmd.Context(), o, alone)
			if err != nil {
				return invalidAsUsage(err)
			}
			return a.print(r, r.Text)
		},
	}
	f := c.Flags()
	f.Float64Var(&o.Seconds, "seconds", 5, "how long reads are measured before the loss, and after it")
	f.IntVar(&o.Repeat, "repeat", 1, "runs, each in a new cell; figures are medians, with the least and greatest beside")
	f.Var(&bytes, "size", "of the volume")
	f.Var(&shardLength, "shard-length", "longest shard, 4MiB to 1GiB, a power of two; with short ones a small volume has many, as a full server has")
	f.BoolVar(&alone, "alone", false, "without the reader, to which a rebuild gives way")
	f.IntVar(&o.K, "k", 4, "data shards")
	f.IntVar(&o.M, "m", 2, "parity shards")
	f.IntVar(&o.Chunkds, "chunkds", 8, "chunk servers, the lost one among them")
	f.StringVar(&o.Emulate, "emulate-device", "", "shape of each device; empty: as they are")
	f.StringVar(&o.Dir, "dir", "", "where the cell's data goes (default: memory for emulated devices, else the temporary directory)")
	return c
}
