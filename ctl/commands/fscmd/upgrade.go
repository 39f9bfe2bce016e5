package fscmd

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/files"
	"strake/internal/errs"
)

func (a *app) upgradeCommand() *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use: "upgrade NAME", Short: "allow hard links, pipes, sockets and extended attributes in an older file system", Args: cli.ExactArgs(1),
		Long: `Allow hard links, pipes, sockets and extended attributes in a file system that release 0.3.0
created, or that was created while some chunk servers ran that release. It takes effect at once,
also on the nodes that have it mounted, and cannot be undone.`,
		Example: "  strake fs upgrade runs --yes",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithVolume(cmd.Context(), "upgrade file system", args[0], func(ctx context.Context, cell *client.Cell) error {
				return a.upgrade(ctx, cell, args[0], yes)
			})
		},
	}
	c.Flags().BoolVar(&yes, "yes", false, "confirm the upgrade")
	return c
}

func (a *app) upgrade(ctx context.Context, cell *client.Cell, name string, yes bool) error {
	fs, err := cell.FileSystem(ctx, name)
	if err != nil {
		return err
	}
	op, needed := "upgrade "+kind(fs)+" "+fs.Name, fs.Format < files.FormatVersion
	if needed {
		if err := cell.UpgradeFileSystem(ctx, name, !yes); err != nil {
			return err
		}
		if !yes {
			return errs.New(errs.InvalidArgument, op, "this cannot be undone").WithHint("add --yes to upgrade it")
		}
	}
	return a.Print(map[string]any{"name": fs.Name, "format": files.FormatVersion, "upgraded": needed}, func(w io.Writer) {
		if needed {
			fmt.Fprintf(w, "upgraded %s to format %d\n", fs.Name, files.FormatVersion)
		} else {
			fmt.Fprintf(w, "%s has format %d already\n", fs.Name, fs.Format)
		}
	})
}
