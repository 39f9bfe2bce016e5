package checkpointcmd

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/client/checkpoint"
	"strake/ctl/cli"
	"strake/ctl/dcp"
	"strake/internal/layout"
)

func (a *app) export() *cobra.Command {
	c := &cobra.Command{
		Use: "export RUN DIR", Short: "write a checkpoint as a directory that PyTorch loads", Args: cli.ExactArgs(2),
		Long: `Write a PyTorch checkpoint into a new or empty directory, in the format of PyTorch's own
FileSystemWriter. dcp.load(state, checkpoint_id=DIR) and dcp_to_torch_save read it without
strake. The command needs no Python. An interrupted export cannot be loaded; run it again.`,
		Example: "  strake checkpoint export run1 ./latest\n  strake checkpoint export run1 --step 1000 ./step-1000",
	}
	return a.withStep(c, "the step to export (default: the most recent)", func(ctx context.Context, cell *client.Cell, args []string, step int64) error {
		if dir := args[1]; dir == "" || dir == "-" || strings.Contains(dir, "://") {
			return cli.Usagef("%q is not a local directory; for object storage, use `strake archive create --checkpoint`", dir)
		}
		opened, err := checkpoint.Open(ctx, cell, args[0], step) // it is not freed while it is open
		if err != nil {
			return err
		}
		defer opened.Close()
		info := opened.Info()
		progress := a.NewProgress("exporting", info.Bytes)
		err = dcp.Export(ctx, cell, opened, args[1], progress.Add)
		progress.Finish()
		if err != nil {
			return err
		}
		return a.Print(map[string]any{"run": info.Run, "step": info.Step, "bytes": info.Bytes, "directory": args[1]}, func(w io.Writer) {
			fmt.Fprintf(w, "exported %s step %d (%s) to %s\n", info.Run, info.Step, layout.SizeText(uint64(info.Bytes)), args[1])
		})
	})
}
