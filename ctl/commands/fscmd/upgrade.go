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
	"strake/internal/layout"
	"strake/proto/filespb"
)

func (a *app) upgradeCommand() *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use: "upgrade NAME", Short: "allow ACLs and quotas on directories in an older file system", Args: cli.ExactArgs(1),
		Long: `Allow ACLs and quotas on directories in a file system that was created before the cell's upgrade to
release 0.7.0 was finalized. One that release 0.3.0 created also gets hard links, pipes, sockets and
extended attributes. It takes effect at once, and cannot be undone.

Nodes of release 0.6.0 keep working until the first ACL or the first quota of a directory is set. That
fails while such a node is connected, and "strake fs show" lists them.`,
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
	op := "upgrade " + kind(fs) + " " + fs.Name
	format, err := permittedFormat(ctx, cell, fs)
	needed := fs.Format < format
	switch {
	case err != nil:
		return errs.Wrap(err, "%s", op)
	case needed && !yes:
		return errs.New(errs.InvalidArgument, op, "this cannot be undone").WithHint("add --yes to upgrade it")
	case needed:
		if err := cell.UpgradeFileSystem(ctx, name, false); err != nil {
			return err
		}
	}
	return a.Print(map[string]any{"name": fs.Name, "format": format, "upgraded": needed}, func(w io.Writer) {
		if needed {
			fmt.Fprintf(w, "upgraded %s to format %d\n", fs.Name, format)
		} else {
			fmt.Fprintf(w, "%s has format %d already\n", fs.Name, fs.Format)
		}
		if format < files.FormatVersion {
			fmt.Fprintln(w, "for ACLs and quotas on directories, run `strake cell finalize`, and then this command again")
		}
	})
}

// permittedFormat returns the format that an upgrade gives a file system in this cell.
func permittedFormat(ctx context.Context, cell *client.Cell, fs client.FileSystemInfo) (int, error) {
	n, err := layout.ParseVolumeNameIn(cell.Tenant(), fs.Name)
	if err != nil {
		return 0, err
	}
	reply, err := cell.Internal().Files().Meta().UpgradeFileSystem(ctx, &filespb.UpgradeFileSystemRequest{Tenant: n.Tenant, Volume: n.Volume, DryRun: true})
	return max(files.LinksFormat, int(reply.GetFormat())), err
}
