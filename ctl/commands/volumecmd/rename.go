package volumecmd

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
)

func (a *app) volumeRename() *cobra.Command {
	return &cobra.Command{
		Use: "rename OLD NEW", Aliases: []string{"mv"}, Short: "rename a volume, dataset or file system within its tenant", Args: cli.ExactArgs(2),
		Long: `Rename a volume with its snapshots, tags, shares and policy. It must have no writer and no evicted tag,
and a file system must not be mounted. Programs that read it continue, but need the new name to open it
again. Archives keep the old name.`,
		Example: "  strake volume rename train train-2026",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithVolume(cmd.Context(), "rename volume", args[0], func(ctx context.Context, cell *client.Cell) error {
				v, err := cell.RenameVolume(ctx, args[0], args[1])
				if err != nil {
					return err
				}
				return a.Print(v, func(w io.Writer) {
					fmt.Fprintf(w, "renamed %s to %s\n", cli.NameIn(cell, args[0]), v.Name)
					cli.PrintWarnings(w, v.Warnings)
				})
			})
		},
	}
}
