package checkpointcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/client/checkpoint"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
)

type app struct{ *cli.App }

// Commands returns the package's top-level commands.
func Commands(shared *cli.App) []*cobra.Command {
	a := &app{shared}
	return []*cobra.Command{cli.Group("checkpoint", "list, hold, export and remove the checkpoints of training runs",
		a.list(), a.hold(), a.release(), a.export(), a.remove(), a.undelete())}
}

func (a *app) list() *cobra.Command {
	var removed bool
	c := &cobra.Command{
		Use: "ls [RUN]", Short: "list checkpoints",
		Args: func(c *cobra.Command, args []string) error { return cli.ExactArgs(min(len(args), 1))(c, args) },
		Long: `List the checkpoints of one run, or of all runs, oldest first. Saves that are in progress
or have failed are not listed. A checkpoint that is unreadable is listed with its problem.`,
		Example: "  strake checkpoint ls\n  strake checkpoint ls run1\n  strake checkpoint ls run1 --removed",
		RunE: func(cmd *cobra.Command, args []string) error {
			var run string
			if len(args) > 0 {
				run = args[0]
			}
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				if removed {
					return a.listRemoved(ctx, cell, run)
				}
				list, err := checkpoint.List(ctx, cell, run)
				if err != nil {
					return err
				}
				return a.Print(map[string]any{"checkpoints": list}, func(w io.Writer) { printTable(w, list) })
			})
		},
	}
	c.Flags().BoolVar(&removed, "removed", false, "list the checkpoints that can be undeleted")
	return c
}

func printTable(w io.Writer, list []checkpoint.Info) {
	var rows [][]string
	for _, c := range list {
		held := "no"
		if c.Held {
			held = "yes"
		}
		ranks, size, created := strconv.Itoa(c.Ranks), layout.SizeText(uint64(c.Bytes)), c.CreatedAt.Format(time.DateTime)
		if c.CreatedAt.IsZero() {
			ranks, size, created = "-", "-", "-"
		}
		rows = append(rows, []string{c.Run, strconv.FormatInt(c.Step, 10), ranks, size, created, held, cmp.Or(c.Job, "-")})
	}
	cli.Table(w, []string{"RUN", "STEP", "RANKS", "SIZE", "CREATED (UTC)", "HELD", "JOB"}, rows)
	for _, c := range list {
		if c.Problem != "" {
			fmt.Fprintf(w, "\n! step %d of %s is unreadable: %s\n", c.Step, c.Run, c.Problem)
		}
	}
}

// removal says which checkpoints of a run to remove.
type removal struct {
	run  string
	step int64 // or checkpoint.All
	keep int   // if not 0, this many of the most recent ones stay
}

func (a *app) remove() *cobra.Command {
	var r removal
	var yes, removed bool
	c := &cobra.Command{
		Use: "rm RUN", Short: "remove checkpoints", Args: cli.ExactArgs(1),
		Long: `Remove all checkpoints of a run, one step, or all but the most recent ones, along with what
failed saves have left. The space is freed at once, and the removal cannot be undone.
Saves that are being written and checkpoints that are held or being loaded are never removed.
A save that still waits in a burst buffer is given up, except with --keep.

--keep works like a job's keep: it neither counts nor removes held checkpoints, or steps
higher than the most recent one.`,
		Example: "  strake checkpoint rm run1 --step 1000 --yes\n  strake checkpoint rm run1 --keep 2 --yes\n  strake checkpoint rm run1 --yes",
		RunE: func(cmd *cobra.Command, args []string) error {
			r.run = args[0]
			switch step, keep := cmd.Flags().Changed("step"), cmd.Flags().Changed("keep"); {
			case step && keep:
				return cli.Usagef("give --step or --keep, not both")
			case removed && keep:
				return cli.Usagef("give --removed or --keep, not both")
			case r.step < 0 || keep && r.keep < 1:
				return cli.Usagef("--step must be 0 or more, and --keep 1 or more")
			case !step:
				r.step = checkpoint.All
			}
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				if removed {
					return a.purge(ctx, cell, r, yes)
				}
				if !yes {
					return r.refuse(ctx, cell)
				}
				return a.runRemoval(ctx, cell, r)
			})
		},
	}
	c.Flags().Int64Var(&r.step, "step", 0, "remove only this step")
	c.Flags().IntVar(&r.keep, "keep", 0, "keep this many of the most recent checkpoints")
	c.Flags().BoolVar(&removed, "removed", false, "free the checkpoints that could be undeleted, and no others")
	c.Flags().BoolVar(&yes, "yes", false, "confirm the removal")
	return c
}

// refuse returns an error that says what the removal would lose.
func (r removal) refuse(ctx context.Context, cell *client.Cell) error {
	list, err := checkpoint.List(ctx, cell, r.run)
	if err != nil {
		return err
	}
	var surplus checkpoint.Removal
	if r.keep > 0 {
		if surplus, err = r.prune(ctx, cell, true); err != nil {
			return err
		}
	}
	list = slices.DeleteFunc(list, func(c checkpoint.Info) bool {
		return c.Held || r.step != checkpoint.All && c.Step != r.step || r.keep > 0 && !slices.Contains(surplus.Steps, c.Step)
	})
	op := "remove checkpoint " + cli.NameIn(cell, r.run)
	if len(list) == 0 {
		return errs.New(errs.NotFound, op, "no checkpoint matches").WithHint("held ones stay; list them with `strake checkpoint ls`; --yes still frees what failed saves have left")
	}
	var steps []int64
	var size int64
	for _, c := range list {
		steps, size = append(steps, c.Step), size+c.Bytes
	}
	return errs.New(errs.InvalidArgument, op, "steps %v (%v) would be lost", steps, layout.SizeText(uint64(size))).WithHint("add --yes to remove them")
}

// prune passes no job as the caller, so that the checkpoints to keep are counted from the run's most recent
// one.
func (r removal) prune(ctx context.Context, cell *client.Cell, dryRun bool) (checkpoint.Removal, error) {
	return checkpoint.PruneWith(ctx, cell, r.run, checkpoint.PruneOptions{Keep: r.keep, By: checkpoint.Caller{Process: "checkpoint rm"}, Now: true, DryRun: dryRun})
}

func (a *app) runRemoval(ctx context.Context, cell *client.Cell, r removal) (err error) {
	var steps []int64
	if r.keep > 0 {
		var pruned checkpoint.Removal
		pruned, err = r.prune(ctx, cell, false)
		steps = pruned.Steps
	} else {
		steps, err = checkpoint.Remove(ctx, cell, r.run, r.step)
	}
	return a.printSteps(cell, r.run, "removed", steps, err)
}
