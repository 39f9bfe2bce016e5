package cellcmd

import (
	"context"
	"io"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/layout"
)

func (a *app) cellShow() *cobra.Command {
	return &cobra.Command{
		Use: "show", Short: "show the cell's settings", Args: cli.ExactArgs(0), Example: "  strake cell show",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				return a.printSettings(cell.CellSettings(ctx))
			})
		},
	}
}

func (a *app) cellSet() *cobra.Command {
	var keep time.Duration
	var yes bool
	c := &cobra.Command{
		Use: "set", Short: "change the cell's settings", Args: cli.ExactArgs(0),
		Long: `Change the settings that are given. --keep-removed also applies to volumes and checkpoints
that are removed already, and needs --yes if it purges any at once.`,
		Example: "  strake cell set --keep-removed 7d\n  strake cell set --keep-removed 1h --yes",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !cmd.Flags().Changed("keep-removed") {
				return cli.Usagef("nothing to change: give --keep-removed")
			}
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				return a.printSettings(cell.SetCellSettings(ctx, client.CellChange{KeepRemoved: &keep, Purge: yes}))
			})
		},
	}
	c.Flags().DurationVar(&keep, "keep-removed", 0, "how long removed volumes can be undeleted and keep their space, up to 366d (24h in a new cell)")
	c.Flags().BoolVar(&yes, "yes", false, "confirm that volumes which were removed longer ago are purged")
	return c
}

func (a *app) printSettings(s client.CellSettings, err error) error {
	if err != nil {
		return cli.InvalidAsUsage(err)
	}
	return a.Print(s, func(w io.Writer) {
		cli.Pairs(w, [][2]string{{"keep removed volumes", layout.DurationText(s.KeepRemoved)}})
	})
}
