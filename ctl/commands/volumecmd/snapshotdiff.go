package volumecmd

import (
	"bufio"
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/layout"
)

// changedRange is one range of a diff.
type changedRange struct {
	Offset int64 `json:"offset"`
	Bytes  int64 `json:"bytes"`
}

func (a *app) snapshotDiff() *cobra.Command {
	return &cobra.Command{
		Use: "diff OLD NEW", Short: "list the ranges in which two snapshots differ", Args: cli.ExactArgs(2),
		Long: `List the ranges of whole 4 KiB blocks in which two snapshots, or a snapshot and a volume,
differ, as offset and length in bytes. Blocks that both share are skipped. Data is read only
for blocks that are stored separately and have equal checksums.`,
		Example: "  strake snapshot diff train@monday train@tuesday\n  strake snapshot diff train@monday train -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withCellOf(cmd.Context(), args[0], func(ctx context.Context, cell *client.Cell) error {
				return a.diff(ctx, cell, args[0], args[1])
			})
		},
	}
}

func (a *app) diff(ctx context.Context, cell *client.Cell, from, to string) error {
	var list []changedRange
	var total int64
	out := bufio.NewWriter(a.Out)
	var bar *cli.Progress // shown only if data has to be read
	o := client.DiffOptions{Progress: func(n int64) {
		if bar == nil {
			bar = a.NewProgress("comparing", 0)
		}
		bar.Add(n)
	}}
	err := cell.DiffWith(ctx, from, to, o, func(off, n int64) error {
		total += n
		if a.JSON() {
			list = append(list, changedRange{off, n})
			return nil
		}
		_, err := fmt.Fprintf(out, "%d\t%d\n", off, n)
		return err
	})
	if bar != nil {
		bar.Finish()
	}
	if err != nil {
		return err
	}
	if err := out.Flush(); err != nil {
		return err
	}
	return a.Print(map[string]any{"changed": cli.OrEmpty(list), "changed_bytes": total}, func(w io.Writer) {
		fmt.Fprintf(a.Err, "%s differ, in whole blocks (offset, bytes)\n", layout.SizeText(uint64(total)))
	})
}
