package datasetcmd

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/ctl/commands/volumecmd"
	"strake/internal/errs"
)

func (a *app) removeCommand() *cobra.Command {
	var now, yes bool
	c := &cobra.Command{
		Use: "rm NAME[@TAG]", Short: "remove one version of a dataset, or all of them", Args: cli.ExactArgs(1),
		Long: `Remove one version for good, or without a tag the dataset's volume with all its versions, which
"strake volume undelete" can restore while the cell keeps it ("strake cell show"; 24 hours by
default). A held version is refused. The command says if a version is being read: its readers keep
working, but cannot open it again.`,
		Example: "  strake dataset rm imagenet@v1 --yes\n  strake dataset rm imagenet --now --yes",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			name := strings.TrimPrefix(args[0], "strake://")
			volume, _, oneVersion := strings.Cut(name, "@")
			if oneVersion {
				if name, err = wholeName(name); err != nil {
					return err
				}
			}
			return a.WithVolume(cmd.Context(), "remove dataset", volume, func(ctx context.Context, cell *client.Cell) error {
				if oneVersion {
					return a.removeVersion(ctx, cell, name, yes)
				}
				return a.removeAll(ctx, cell, name, now, yes)
			})
		},
	}
	c.Flags().BoolVar(&now, "now", false, "without a tag: free the space immediately; this cannot be undone")
	c.Flags().BoolVar(&yes, "yes", false, "confirm the removal")
	return c
}

func (a *app) removeVersion(ctx context.Context, cell *client.Cell, name string, yes bool) error {
	tag, err := cell.Snapshot(ctx, name) // before infoOf, which opens the tag and makes it look in use
	if err != nil {
		return err
	}
	// Other errors are ignored, so that a damaged dataset can be removed.
	if _, err := infoOf(ctx, cell, tag); errors.Is(err, errs.InvalidArgument) {
		return errs.New(errs.InvalidArgument, "remove dataset "+tag.Name, "it is not a dataset").WithHint("use `strake snapshot rm`")
	}
	return volumecmd.RemoveSnapshot(ctx, a.App, cell, "dataset", tag, yes)
}

// removeAll refuses a volume that has no version of a dataset, since the volume may hold any other data.
func (a *app) removeAll(ctx context.Context, cell *client.Cell, name string, now, yes bool) error {
	tags, err := tagsOf(ctx, cell, name)
	if err != nil {
		return err
	}
	for _, tag := range tags {
		if _, err := infoOf(ctx, cell, tag); err == nil || tag.Evicted != nil { // as `dataset ls` lists them
			return volumecmd.RemoveVolume(ctx, a.App, cell, name, now, yes)
		}
	}
	return errs.New(errs.InvalidArgument, "remove dataset "+name, "the volume has no readable version of a dataset").
		WithHint("`strake volume rm %s` removes any volume", name)
}
