package checkpointcmd

import (
	"context"
	"errors"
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

func (a *app) listRemoved(ctx context.Context, cell *client.Cell, run string) error {
	list, err := checkpoint.ListRemoved(ctx, cell, run)
	if err != nil {
		return err
	}
	return a.Print(map[string]any{"checkpoints": list}, func(w io.Writer) {
		var rows [][]string
		for _, c := range list {
			rows = append(rows, []string{c.Run, strconv.FormatInt(c.Step, 10), layout.SizeText(c.StoredBytes), c.RemovedAt.Format(time.DateTime), c.ID})
		}
		cli.Table(w, []string{"RUN", "STEP", "STORED", "REMOVED (UTC)", "ID"}, rows)
	})
}

// selectRemoved returns a run's removed checkpoints that match step and id. checkpoint.All matches every
// step, and an empty id matches every ID.
func selectRemoved(ctx context.Context, cell *client.Cell, op, run string, step int64, id string) ([]checkpoint.Removed, error) {
	if run == "" {
		return nil, cli.Usagef("the name of the run is empty")
	}
	list, err := checkpoint.ListRemoved(ctx, cell, run)
	list = slices.DeleteFunc(list, func(c checkpoint.Removed) bool {
		return step != checkpoint.All && c.Step != step || id != "" && c.ID != id
	})
	if err == nil && len(list) == 0 {
		err = errs.New(errs.NotFound, op, "no removed checkpoint matches").
			WithHint("`strake checkpoint ls --removed` lists them; what a job frees of its own cannot be undeleted")
	}
	return list, err
}

func (a *app) undelete() *cobra.Command {
	var id string
	var replace bool
	c := &cobra.Command{
		Use: "undelete RUN", Short: "restore checkpoints that another job has freed or replaced", Args: cli.ExactArgs(1),
		Long: `Restore checkpoints that another job has freed or replaced and that the cell still keeps
("strake cell show"; 24 hours by default). They return
to their old places in the run's order, so a job that still saves with keep frees them again
unless you hold them.`,
		Example: "  strake checkpoint ls run1 --removed\n  strake checkpoint undelete run1\n  strake checkpoint undelete run1 --step 1000 --replace",
	}
	c.Flags().StringVar(&id, "id", "", "the save with this ID, if several of a step were removed")
	c.Flags().BoolVar(&replace, "replace", false, "if the step has been saved again, remove that save, which can be undeleted in turn")
	return a.withStep(c, "restore only this step", func(ctx context.Context, cell *client.Cell, args []string, step int64) error {
		run, op := args[0], "undelete checkpoint "+args[0]
		list, err := selectRemoved(ctx, cell, op, run, step, id)
		steps := []int64{}
		for _, c := range list {
			var failure error
			if slices.ContainsFunc(list, func(other checkpoint.Removed) bool { return other.Step == c.Step && other != c }) {
				failure = errs.New(errs.InvalidArgument, op, "%s is one of several removed saves of step %d", c.ID, c.Step).WithHint("choose one with --id")
			} else {
				failure = checkpoint.Undelete(ctx, cell, run, c.ID, replace)
				if failure == nil {
					steps = append(steps, c.Step)
				}
			}
			err = errors.Join(err, failure)
		}
		return a.printSteps(cell, run, "undeleted", steps, err)
	})
}

// purge frees removed checkpoints. Unless yes is set, it only returns an error that lists them.
func (a *app) purge(ctx context.Context, cell *client.Cell, r removal, yes bool) error {
	op := "purge checkpoint " + cli.NameIn(cell, r.run)
	list, err := selectRemoved(ctx, cell, op, r.run, r.step, "")
	steps := []int64{}
	for _, c := range list {
		if yes {
			if failure := checkpoint.Purge(ctx, cell, r.run, c.ID); failure != nil {
				err = errors.Join(err, failure)
				continue
			}
		}
		steps = append(steps, c.Step)
	}
	if !yes && err == nil {
		return errs.New(errs.InvalidArgument, op, "steps %v could no longer be undeleted", steps).WithHint("add --yes to free them")
	}
	return a.printSteps(cell, r.run, "removed", steps, err)
}

// printSteps prints the steps that a command has processed, even if the command then failed with err.
func (a *app) printSteps(cell *client.Cell, run, done string, steps []int64, err error) error {
	if err != nil && len(steps) == 0 {
		return err
	}
	return errors.Join(err, a.Print(map[string]any{"run": run, done + "_steps": steps}, func(w io.Writer) {
		if len(steps) == 0 {
			fmt.Fprintln(w, "no checkpoint was", done)
		}
		for _, step := range steps {
			fmt.Fprintf(w, "%s %s step %d\n", done, cli.NameIn(cell, run), step)
		}
	}))
}
