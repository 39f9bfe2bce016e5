package volumecmd

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
)

// movePoll is how often the progress of a move is read.
const movePoll = 500 * time.Millisecond

func (a *app) volumeMove() *cobra.Command {
	var tier cli.Tier
	var detach, overcommit bool
	c := &cobra.Command{
		Use: "move NAME --tier TIER", Short: "move a volume and its snapshots to hot or warm devices", Args: cli.ExactArgs(1),
		Long: `Move a volume and its snapshots to the devices of another tier. The volume stays in use.
The cell moves one shard after another in the background class, and continues after a restart.
Without --detach the command waits and shows progress; Ctrl-C ends only the wait. To undo a
move, move the volume back. Data that a clone shares stays in the tier of its origin.`,
		Example: "  strake volume move imagenet --tier warm\n  strake volume move imagenet --tier hot --detach",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithVolume(cmd.Context(), "move volume", args[0], func(ctx context.Context, cell *client.Cell) error {
				v, err := cell.MoveVolume(ctx, args[0], client.MoveOptions{Tier: tier.String(), Overcommit: overcommit})
				if err != nil {
					return overcommitHint(err)
				}
				if !detach {
					if v, err = a.awaitMove(ctx, cell, v); err != nil {
						return err
					}
				}
				return a.Print(v, func(w io.Writer) { fmt.Fprintf(w, "%s: tier %s\n", v.Name, tierText(v)) })
			})
		},
	}
	c.Flags().Var(&tier, "tier", "hot or warm")
	c.Flags().Lookup("tier").DefValue = ""
	c.Flags().BoolVar(&detach, "detach", false, "start the move and return at once")
	c.Flags().BoolVar(&overcommit, "overcommit", false, "allow a size or data beyond the tier's capacity; the move pauses while the tier is full")
	_ = c.MarkFlagRequired("tier")
	return c
}

// awaitMove waits until all sealed data of a volume is in its tier.
func (a *app) awaitMove(ctx context.Context, cell *client.Cell, v client.VolumeInfo) (_ client.VolumeInfo, err error) {
	name, tier, left := v.Name, v.Tier, v.OffTierBytes
	p := a.NewProgress("move "+name, int64(left))
	defer p.Finish()
	var stalled stall
	for v.OffTierBytes > 0 {
		select {
		case <-ctx.Done():
			return v, errs.Wrap(ctx.Err(), "wait for the move of %s, which continues in the background", name)
		case <-time.After(movePoll):
		}
		if v, err = sameVolume(ctx, cell, v); err != nil {
			return v, err
		}
		if v.Tier != tier {
			return v, errs.New(errs.Conflict, "move volume "+name, "another command has moved it to the %s tier", v.Tier)
		}
		done := left - min(left, v.OffTierBytes)
		stalled.observe(a, v, done > 0)
		p.Add(int64(done))
		left -= done
	}
	return v, nil
}

func tierText(v client.VolumeInfo) string {
	if v.OffTierBytes == 0 {
		return v.Tier
	}
	return fmt.Sprintf("%s, %s left to move there", v.Tier, layout.SizeText(v.OffTierBytes))
}
