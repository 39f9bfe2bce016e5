package volumecmd

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/errs"
)

// readersText describes how removing a snapshot affects the clients that have it open.
const readersText = "open readers keep working, but new ones fail, such as a data loader's workers in the next epoch"

// removeCommand returns `snapshot rm`, which also takes a tag, or `tag rm`, which takes only a tag.
func (a *app) removeCommand(noun, what, example string) *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use: "rm VOLUME@NAME", Short: "remove " + what, Args: cli.ExactArgs(1),
		Long: "Remove " + what + `; its space is freed in the background. Clones and open readers
keep working, and the space they need is freed when they are gone. The command says if it is being read.`,
		Example: "  strake " + noun + " rm " + example + " --yes",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withSnapshots(cmd.Context(), "remove "+noun, args, func(ctx context.Context, cell *client.Cell) error {
				s, err := cell.Snapshot(ctx, args[0])
				if err != nil {
					return err
				}
				if noun == "tag" && s.Kind != "tag" {
					return errs.New(errs.InvalidArgument, "remove tag "+s.Name, "it is a snapshot, not a tag").WithHint("use `strake snapshot rm`")
				}
				return RemoveSnapshot(ctx, a.App, cell, noun, s, yes)
			})
		},
	}
	c.Flags().BoolVar(&yes, "yes", false, "confirm the removal")
	return c
}

// RemoveSnapshot implements the command `NOUN rm` for s, a snapshot or tag as returned by client.Cell.Snapshot.
func RemoveSnapshot(ctx context.Context, a *cli.App, cell *client.Cell, noun string, s client.SnapshotInfo, yes bool) error {
	if !yes {
		lost := fmt.Sprintf("the content as of %s would be lost; removal frees %s", s.CreatedAt.Format("2006-01-02 15:04:05 UTC"), freesText(&s))
		if s.Open {
			lost = "it is being read: " + readersText + "; " + lost
		}
		return errs.New(errs.InvalidArgument, "remove "+noun+" "+s.Name, "%s", lost).WithHint("add --yes to remove it")
	}
	if err := cell.RemoveSnapshot(ctx, s.Name); err != nil {
		return err
	}
	return a.Print(map[string]any{"removed": s.Name, "frees_bytes": s.FreesBytes, "being_read": s.Open}, func(w io.Writer) {
		fmt.Fprintf(w, "removed %s\n", s.Name)
		if s.Open {
			fmt.Fprintf(w, "it is being read: %s\n", readersText)
		}
	})
}

// RemoveVolume is the command `volume rm`.
func RemoveVolume(ctx context.Context, a *cli.App, cell *client.Cell, name string, now, yes bool) error {
	return (&app{a}).remove(ctx, cell, name, 0, now, yes)
}

// tagsBeingRead returns the tags of a volume that have a reader. It ignores errors, because the result is
// only used for a warning.
func tagsBeingRead(ctx context.Context, cell *client.Cell, v *client.VolumeInfo) (open []string) {
	for after, more := uint64(0), v.Snapshots > 0 && v.RemovedAt.IsZero(); more; more = after != 0 {
		var tags []client.SnapshotInfo
		tags, after, _ = cell.Snapshots(ctx, v.Name, after, 0, true)
		for _, tag := range tags {
			if s, err := cell.Snapshot(ctx, tag.Name); err == nil && s.Open {
				open = append(open, s.Name)
			}
		}
	}
	return open
}

// beingReadText warns of the readers of some tags, on a line of its own.
func beingReadText(tags []string) string {
	if len(tags) == 0 {
		return ""
	}
	return fmt.Sprintf("\nbeing read: %s; %s", strings.Join(tags, ", "), readersText)
}
