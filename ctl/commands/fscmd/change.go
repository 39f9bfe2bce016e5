package fscmd

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
)

type changes struct {
	size            cli.Size
	class           string
	overcommit, yes bool
}

func (a *app) setCommand() *cobra.Command {
	var o changes
	c := &cobra.Command{
		Use: "set NAME", Short: "change a file system's size or class", Args: cli.ExactArgs(1),
		Long: `Change a file system's size or class, while it is in use. With a size below what it uses, a
file system takes no more data or names, and a cache evicts. "strake volume move" changes its tier.`,
		Example: "  strake fs set runs --size 100TiB\n  strake fs set runs --class checkpoint",
		RunE: func(cmd *cobra.Command, args []string) error {
			resize := cmd.Flags().Changed("size")
			if !resize && o.class == "" {
				return cli.Usagef("nothing to set: give --size or --class")
			}
			return a.WithVolume(cmd.Context(), "set file system", args[0], func(ctx context.Context, cell *client.Cell) error {
				return a.set(ctx, cell, args[0], o, resize)
			})
		},
	}
	c.Flags().Var(&o.size, "size", "limit for the data of all files")
	c.Flags().StringVar(&o.class, "class", "", "default class")
	c.Flags().BoolVar(&o.overcommit, "overcommit", false, overcommitHelp)
	c.Flags().BoolVar(&o.yes, "yes", false, "confirm a size below what it uses")
	return c
}

func (a *app) set(ctx context.Context, cell *client.Cell, name string, o changes, resize bool) error {
	fs, err := cell.FileSystem(ctx, name)
	if err != nil {
		return err
	}
	if size := o.size.WholeBlocks(); resize {
		if err := checkShrinking(fs, size); err != nil && !o.yes {
			return err
		}
		if _, err := cell.ResizeVolumeWith(ctx, name, client.ResizeOptions{Size: size, Overcommit: o.overcommit}); err != nil {
			return overcommitHint(err)
		}
	}
	if o.class != "" {
		if _, err := cell.SetVolumeQoS(ctx, name, client.QoSChange{Class: o.class}); err != nil {
			return err
		}
	}
	return a.show(ctx, cell, name)
}

// checkShrinking refuses a size that may be less than what a file system uses.
func checkShrinking(fs client.FileSystemInfo, size int64) error {
	switch op := "resize " + fs.Name; {
	case size <= 0:
	case uint64(size) < fs.UsedBytes:
		return errs.New(errs.InvalidArgument, op, "it uses %s, which is more than %s", sizeText(fs.UsedBytes), sizeText(size)).WithHint("add --yes to set that size")
	case size < fs.Size && !hasReported(fs):
		return errs.New(errs.Unavailable, op, "its name server has not reported whether it uses more than %s", sizeText(size)).
			WithHint("try again in a few seconds, or add --yes to set that size")
	}
	return nil
}

func (a *app) removeCommand() *cobra.Command {
	var o client.RemoveFileSystemOptions
	var yes bool
	c := &cobra.Command{
		Use: "rm NAME", Short: "remove a file system (kept for undelete, 24 h by default)", Args: cli.ExactArgs(1),
		Long: `Remove a file system with its snapshots. Like a volume, it keeps its space for a time, in which
"strake volume undelete" restores it and "strake volume rm --now" purges it.`,
		Example: "  strake fs rm runs --yes\n  strake fs rm kv --now --force --yes",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithVolume(cmd.Context(), "remove file system", args[0], func(ctx context.Context, cell *client.Cell) error {
				return a.remove(ctx, cell, args[0], o, yes)
			})
		},
	}
	c.Flags().BoolVar(&o.Now, "now", false, "free its space immediately; this cannot be undone")
	c.Flags().BoolVar(&o.Force, "force", false, "remove it even while nodes have it mounted")
	c.Flags().BoolVar(&yes, "yes", false, "confirm the removal")
	return c
}

func (a *app) remove(ctx context.Context, cell *client.Cell, name string, o client.RemoveFileSystemOptions, yes bool) error {
	fs, err := cell.FileSystem(ctx, name)
	if err != nil {
		return err
	}
	if !yes {
		return errs.New(errs.InvalidArgument, "remove "+kind(fs)+" "+fs.Name, "it has %s of data under %s names, and %s",
			reported(fs, sizeText(fs.UsedBytes)), reported(fs, fs.Names), layout.CountText(fs.Snapshots, "snapshot", "snapshots")).WithHint("add --yes to remove it")
	}
	var settings client.CellSettings
	if !o.Now {
		if settings, err = cell.CellSettings(ctx); err != nil {
			return err
		}
	}
	if err := cell.RemoveFileSystem(ctx, name, o); err != nil {
		return err
	}
	return a.Print(map[string]any{"removed": fs.Name, "undelete_possible": settings.KeepRemoved > 0}, func(w io.Writer) {
		fmt.Fprintln(w, "removed", fs.Name)
		if settings.KeepRemoved > 0 {
			fmt.Fprintf(w, "\nto undo within %s:  strake volume undelete %s\n", layout.DurationText(settings.KeepRemoved), fs.Name)
		}
	})
}
