package benchcmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"strake/ctl/bench"
	"strake/ctl/bench/kv"
	"strake/ctl/bench/train"
	"strake/ctl/cli"
	"strake/internal/layout"
)

func (a *app) benchKV() *cobra.Command {
	cell, size := bench.Options{Clients: 1, Repeat: 1, Seconds: 1}, cli.Size(1<<30)
	var o kv.Options
	var objects []string
	c := &cobra.Command{
		Use: "kv", Short: "measure a cache file system under the file operations of a KV cache", Args: cli.ExactArgs(0),
		Long: `Mount a cache of a temporary cell several times, and replay what the directory back ends of
inference engines do: store objects under a temporary name and rename them, look them up in
batches, and load those of another node. Loads are cold, one at a time, verified, and compared
with the Go client's read of a volume. It needs FUSE.

The cache is smaller than the data, so KEPT counts the objects that were not evicted.`,
		Example: "  strake bench kv\n  strake bench kv --objects 8MiB --nodes 4 --dir /mnt/nvme0 -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			for _, text := range objects {
				n, err := layout.ParseSize(text)
				if err != nil {
					return cli.Usagef("--objects: %v", err)
				}
				o.Objects = append(o.Objects, n)
			}
			if err := a.temporaryCellOptions(cmd, &cell, size); err != nil {
				return err
			}
			o.Binary, o.Size, o.Progress = cell.Binary, cell.Size, func(phase string) {
				if !a.JSON() {
					fmt.Fprintln(a.Err, phase)
				}
			}
			if err := o.Check(); err != nil {
				return cli.InvalidAsUsage(err)
			}
			return cli.InvalidAsUsage(bench.InTemporaryCell(cmd.Context(), cell, func(servers train.Cell) error {
				r, err := kv.Run(cmd.Context(), servers, o)
				if err != nil {
					return err
				}
				return a.Print(r, r.Text)
			}))
		},
	}
	f := c.Flags()
	f.StringSliceVar(&objects, "objects", []string{"2MiB", "8MiB", "32MiB"}, "sizes of the objects")
	f.Var(&size, "size", "data to store for each size; the cache holds three quarters of it")
	f.IntVar(&o.Nodes, "nodes", 2, "number of mounts")
	f.BoolVar(&o.Buffered, "buffered", false, "use the page cache instead of O_DIRECT")
	f.IntVar(&cell.Chunkds, "chunkds", 6, "number of chunk servers")
	f.StringVar(&cell.Dir, "dir", "", "data directory of the cell, on the drive to measure (default: the temporary directory)")
	return c
}
