package benchcmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"strake/ctl/bench"
	"strake/ctl/bench/train"
	"strake/ctl/cli"
)

// trainFlags are the flags that `bench train` and `bench checkpoint` share.
type trainFlags struct {
	cell bench.Options
	job  train.Options
	size cli.Size
}

func newTrainFlags(c *cobra.Command, sizeHelp string) *trainFlags {
	t := &trainFlags{cell: bench.Options{Clients: 1, Repeat: 1, Seconds: 1}, job: train.Options{Model: "unet3d"}, size: 2 << 30}
	c.Flags().Var(&t.size, "size", sizeHelp)
	c.Flags().IntVar(&t.cell.Chunkds, "chunkds", 6, "number of chunk servers")
	c.Flags().StringVar(&t.cell.Dir, "dir", "", "data directory of the cell, on the drive to measure (default: the temporary directory)")
	return t
}

func (a *app) runTraining(cmd *cobra.Command, t *trainFlags, measure func(train.Cell) error) error {
	if err := a.temporaryCellOptions(cmd, &t.cell, t.size); err != nil {
		return err
	}
	t.job.Size, t.job.Seconds = t.cell.Size, t.cell.Seconds
	t.job.Progress = func(phase string) {
		if !a.JSON() {
			fmt.Fprintln(a.Err, phase)
		}
	}
	if err := t.job.Check(); err != nil {
		return cli.InvalidAsUsage(err)
	}
	return cli.InvalidAsUsage(bench.InTemporaryCell(cmd.Context(), t.cell, measure))
}

func (a *app) benchTrain() *cobra.Command {
	c := &cobra.Command{
		Use: "train", Short: "measure how busy storage keeps emulated accelerators", Args: cli.ExactArgs(0),
		Long: `Import a generated dataset into a temporary cell and run the training loop of MLPerf Storage on
it, with cold caches: alone, and then beside checkpoint bursts and inference reads. The compute
time of a step is set so that the accelerators demand half of the measured uncached read rate.
Files are made smaller if an epoch would have fewer than 32 steps.`,
		Example: "  strake bench train --model retinanet\n  strake bench train --model unet3d --size 32GiB --dir /mnt/nvme0 -o json",
	}
	t := newTrainFlags(c, "size of the dataset; each checkpoint has a quarter of it")
	c.Flags().StringVar(&t.job.Model, "model", "unet3d", "unet3d (large files) or retinanet (small files)")
	c.Flags().IntVar(&t.job.Ranks, "accelerators", 1, "number of emulated accelerators, which share the demand")
	c.Flags().Float64Var(&t.cell.Seconds, "seconds", 10, "least duration of each phase, which runs whole epochs")
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		return a.runTraining(cmd, t, func(cell train.Cell) error {
			r, err := train.Run(cmd.Context(), cell, t.job)
			if err != nil {
				return err
			}
			return a.Print(r, r.Text)
		})
	}
	return c
}

func (a *app) benchCheckpoint() *cobra.Command {
	c := &cobra.Command{
		Use: "checkpoint", Short: "measure saving and loading a checkpoint", Args: cli.ExactArgs(0),
		Long: `Save a checkpoint from several ranks into a temporary cell, then load it with cold caches and
compare every byte. A save counts until it is durable and published.`,
		Example: "  strake bench checkpoint --ranks 8 --size 4GiB",
	}
	t := newTrainFlags(c, "size of the checkpoint; each rank saves at least 4MiB")
	c.Flags().IntVar(&t.job.Ranks, "ranks", 4, "number of ranks")
	c.Flags().IntVar(&t.cell.Repeat, "repeat", 3, "number of saves and loads; the result is the median")
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		return a.runTraining(cmd, t, func(cell train.Cell) error {
			r, err := train.Checkpoint(cmd.Context(), cell, t.job, t.cell.Repeat)
			if err != nil {
				return err
			}
			return a.Print(r, r.Text)
		})
	}
	return c
}
