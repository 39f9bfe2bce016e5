package checkpointcmd

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/client/checkpoint"
	"strake/ctl/cli"
	"strake/internal/errs"
)

// withStep adds --step to a command, and makes it run f. Without the flag, step is -1, which
// is both checkpoint.Latest and checkpoint.All.
func (a *app) withStep(c *cobra.Command, usage string, f func(ctx context.Context, cell *client.Cell, args []string, step int64) error) *cobra.Command {
	given := c.Flags().Int64("step", 0, usage)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		step := *given
		if step < 0 {
			return cli.Usagef("--step must be 0 or more")
		} else if !cmd.Flags().Changed("step") {
			step = checkpoint.Latest
		}
		return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error { return f(ctx, cell, args, step) })
	}
	return c
}

func (a *app) hold() *cobra.Command {
	c := &cobra.Command{
		Use: "hold RUN", Short: "keep a checkpoint until it is released", Args: cli.ExactArgs(1),
		Long: `Hold a checkpoint. Until "strake checkpoint release", it cannot be removed or replaced, and
a job's keep neither counts nor frees it.`,
		Example: "  strake checkpoint hold run1 --step 1000",
	}
	return a.withStep(c, "the step to hold (default: the most recent)", func(ctx context.Context, cell *client.Cell, args []string, step int64) error {
		step, err := checkpoint.Hold(ctx, cell, args[0], step)
		if err != nil {
			return err
		}
		return a.Print(map[string]any{"run": args[0], "step": step, "held": true}, func(w io.Writer) { fmt.Fprintf(w, "held %s step %d\n", args[0], step) })
	})
}

func (a *app) release() *cobra.Command {
	c := &cobra.Command{
		Use: "release RUN", Short: "end the hold on a checkpoint", Args: cli.ExactArgs(1),
		Long:    `End the hold on a checkpoint. The run's next save with keep may then free it.`,
		Example: "  strake checkpoint release run1 --step 1000",
	}
	return a.withStep(c, "the step to release (default: the only one that is held)", func(ctx context.Context, cell *client.Cell, args []string, step int64) (err error) {
		if step == checkpoint.Latest {
			step, err = onlyHeld(ctx, cell, args[0])
		}
		if err == nil {
			err = checkpoint.Release(ctx, cell, args[0], step)
		}
		if err != nil {
			return err
		}
		return a.Print(map[string]any{"run": args[0], "step": step, "held": false}, func(w io.Writer) { fmt.Fprintf(w, "released %s step %d\n", args[0], step) })
	})
}

func onlyHeld(ctx context.Context, cell *client.Cell, run string) (int64, error) {
	list, err := checkpoint.List(ctx, cell, run)
	var held []int64
	for _, c := range list {
		if c.Held {
			held = append(held, c.Step)
		}
	}
	switch op := "release checkpoint " + run; {
	case err != nil:
		return 0, err
	case len(held) == 0:
		return 0, errs.New(errs.NotFound, op, "no checkpoint is held").WithHint("list them with `strake checkpoint ls %s`", run)
	case len(held) > 1:
		return 0, errs.New(errs.InvalidArgument, op, "steps %v are held", held).WithHint("choose one with --step")
	}
	return held[0], nil
}
