package archivecmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/activity"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// promotionTimeout is how long the command waits. After the timeout, the cell continues the promotion in
// the background.
const promotionTimeout = 2 * time.Minute

const promoteHelp = `Make the replicas that match a pattern writable, each with the content of its newest step, and end the
standbys within that pattern. The command prints the recovery point of each replica, and which of its
tags and checkpoints the source has removed.

It first checks the store, and waits until everything there has arrived, because a promoted replica
can never catch up. If that fails for any name, or you interrupt the wait, nothing is promoted.

--catch-up=false promotes what has arrived, and needs neither the store nor the other cell. It drops
a step that has not fully arrived, and names any newer archive that it knows of.

It does not fence the other cell. If that still runs, stop its jobs first.

A narrower pattern promotes only some replicas, and the standby goes on with the others.`

const notFenced = "the other cell is not fenced: if it still runs, stop its jobs, because what they write does not arrive here any more"

func (a *app) standbyPromote() *cobra.Command {
	var catchUp bool
	c := &cobra.Command{
		Use: "promote PATTERN", Short: "make replicas writable, after a disaster or for a move", Long: promoteHelp, Args: cli.ExactArgs(1),
		Example: "  strake standby promote 'vision/*'\n  strake standby promote vision/train --catch-up=false",
		RunE: func(c *cobra.Command, args []string) error {
			p, err := a.standbyPattern(args[0])
			if err != nil {
				return err
			}
			return a.WithCell(c.Context(), func(ctx context.Context, cell *client.Cell) error {
				if catchUp {
					if err := a.catchUp(ctx, cell, p); err != nil {
						return errs.Wrap(err, "nothing is promoted: catch up with %s", p)
					}
				}
				return a.promote(ctx, cell, p)
			})
		},
	}
	c.Flags().BoolVar(&catchUp, "catch-up", true, "first copy what the store has and the replicas lack")
	return c
}

func isPromoting(r activity.Replica) bool { return r.State == pb.ReplicaPromoting }

func (a *app) promote(ctx context.Context, cell *client.Cell, p layout.Pattern) error {
	op := "promote " + p.String()
	before, _ := activity.ReadStandbys(ctx, cell) // This is only for the report, so an error must not prevent the promotion.
	reply, err := activity.StandbyClient(cell).PromoteStandby(ctx, patternRequest(p))
	if err != nil {
		return a.adminHint(errs.Wrap(err, "%s", op))
	}
	promoted, notes := activity.StandbysOf(reply).Matching(p), a.NewNotes()
	replicas := promoted.Replicas
	if len(replicas) == 0 {
		for _, text := range noticeTexts(promoted) {
			notes.Add(text)
		}
		return errs.New(errs.NotFound, op, "no replica matches, so nothing was changed").WithHint("list them with `strake standby ls`")
	}
	notes.Add(notFenced)
	if slices.ContainsFunc(replicas, isPromoting) {
		notes.Add("waiting for the replicas that drop an unfinished step")
		now, err := awaitStandbys(ctx, cell, promotionTimeout, func(list activity.Standbys) bool { return !slices.ContainsFunc(list.Matching(p).Replicas, isPromoting) })
		if err != nil {
			return errs.Wrap(err, "%s: wait for the promotion, which goes on", op)
		}
		for _, later := range now.Replicas {
			if i := slices.IndexFunc(replicas, func(r activity.Replica) bool { return r.Name == later.Name && r.Kind == later.Kind }); i >= 0 {
				later.Newer, later.Missing = replicas[i].Newer, replicas[i].Missing
				replicas[i] = later
			}
		}
	}
	return a.reportPromotion(op, before, promoted)
}

// reportPromotion prints the outcome. before is the list from just before the promotion.
func (a *app) reportPromotion(op string, before, promoted activity.Standbys) error {
	promoted = promoted.WithProblemsOf(before)
	result := map[string]any{"replicas": promoted.Replicas, "notices": cli.OrEmpty(promoted.Notices), "fenced": false}
	if err := a.Print(result, func(w io.Writer) { printPromotion(w, promoted) }); err != nil {
		return err
	}
	replicas := slices.DeleteFunc(slices.Clone(promoted.Replicas), promoted.HasNothingToCopy)
	left := slices.DeleteFunc(slices.Clone(replicas), func(r activity.Replica) bool { return r.State == pb.ReplicaPromoted })
	if len(left) > 0 {
		return errs.New(errs.Conflict, op, "%d of %s could not be promoted, such as %s", len(left), layout.CountText(len(replicas), "replica", "replicas"), left[0].Name).
			WithHint("the cell finishes those that are promoting by itself; if a replica has no step, restore it from the store with `strake archive restore --as`")
	}
	return nil
}

func printPromotion(w io.Writer, list activity.Standbys) {
	for _, r := range list.Replicas {
		switch {
		case r.State == pb.ReplicaPromoted:
			age := max(time.Since(r.Moment), 0).Truncate(time.Second)
			fmt.Fprintf(w, "promoted the %s %s: it is as of %s UTC, %s ago (%s)\n", kindText(r.Kind), r.Name, timeText(r.Moment), age, r.Step)
		case isPromoting(r):
			fmt.Fprintf(w, "%s is still rolling back to %s; see `strake status`\n", r.Name, r.Step)
		case list.HasNothingToCopy(r):
			fmt.Fprintf(w, "%s has nothing to promote\n", r.Name)
		default:
			fmt.Fprintf(w, "%s is not promoted, because no step of it has arrived\n", r.Name)
		}
		if r.Backlog() != "" {
			cli.Hanging(w, "  ", "it lacks "+r.Backlog()+", which `strake archive restore --as` can still get")
		}
		if r.Note != "" && !strings.Contains(r.Problem, r.Note) {
			cli.Hanging(w, "  note: ", r.Note)
		}
		if r.Problem != "" {
			cli.Hanging(w, "  warning: ", r.Problem)
		}
	}
	printNotices(w, list)
}

func kindText(kind string) string {
	if kind == pb.ReplicaOfFileSystem {
		return "file system"
	}
	return kind
}
