package fscmd

import (
	"context"
	"errors"
	"path"
	"strings"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/files/node"
	"strake/files/paths"
	"strake/internal/errs"
	"strake/internal/layout"
)

const usageHelp = `Show the space and the names below a directory, by owner and by subdirectory, largest first.
As in du, USED leaves out the holes of sparse files, and a file with several hard links counts once.
APPARENT is the sum of the files' sizes. Each file counts as of its last commit.
Quotas, and removed files that are still open, are those of the whole file system.

The command reads the index into its own memory, so it needs no mount and does not load the name server.
A/B is the directory B of the file system A if A exists, and otherwise the file system B of the
tenant A. TENANT/NAME:/PATH is never ambiguous.`

func (a *app) usageCommand() *cobra.Command {
	var depth int
	c := &cobra.Command{
		Use: "usage NAME[@SNAPSHOT][/PATH]", Short: "show which users and directories take a file system's space", Long: usageHelp, Args: cli.ExactArgs(1),
		Example: "  strake fs usage runs\n  strake fs usage runs/llama --depth 2\n  strake fs usage runs@monday -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			if depth < 0 {
				return cli.Usagef("--depth must not be negative")
			}
			return a.withPath(cmd.Context(), args[0], func(ctx context.Context, cell *client.Cell, at location) error {
				report, err := a.measure(ctx, cell, at, depth)
				if err != nil {
					return err
				}
				if !strings.Contains(at.name, "@") {
					fs, err := cell.FileSystem(ctx, at.name)
					if err != nil {
						return err
					}
					report.addBalances(askBalances(ctx, cell, fs))
				}
				return a.Print(report, report.print)
			})
		},
	}
	c.Flags().IntVar(&depth, "depth", 1, "how many levels of directories to list")
	return c
}

// location is a path in a file system or in its snapshot.
type location struct{ name, path string }

// locationsOf returns what an argument can mean, in the order of preference.
func locationsOf(arg string) (list []location) {
	arg = strings.TrimPrefix(arg, "strakefs://")
	add := func(name, path string) {
		if _, err := layout.ParseVolumeName(name); err == nil {
			list = append(list, location{name, path})
		}
	}
	if name, path, hasColon := strings.Cut(arg, ":/"); hasColon {
		add(name, path)
	}
	first, afterFirst, _ := strings.Cut(arg, "/")
	second, afterSecond, _ := strings.Cut(afterFirst, "/")
	add(first, afterFirst)
	add(first+"/"+second, afterSecond)
	return list
}

// withPath runs f for the first meaning of an argument whose file system exists.
func (a *app) withPath(ctx context.Context, arg string, f func(context.Context, *client.Cell, location) error) error {
	list := locationsOf(arg)
	if len(list) == 0 {
		return cli.Usage(errs.New(errs.InvalidArgument, "", "%q does not begin with the name of a file system", arg).
			WithHint("give NAME or NAME/PATH, not a mount point; `strake fs ls` lists the names"))
	}
	var missing []error
	for _, at := range list {
		volume, _, _ := strings.Cut(at.name, "@")
		exists := false
		err := a.WithVolume(ctx, "measure file system", volume, func(ctx context.Context, cell *client.Cell) error {
			if _, err := cell.FileSystem(ctx, volume); err != nil {
				return err
			}
			exists = true
			return f(ctx, cell, at)
		})
		if kind := errs.KindOf(err); exists || kind != errs.NotFound && kind != errs.PermissionDenied {
			return err
		}
		missing = append(missing, err)
	}
	if len(missing) == 1 {
		return missing[0]
	}
	return errs.New(errs.KindOf(missing[0]), "", "%v; %v", missing[0], missing[1]).WithHint("`strake fs ls` lists the file systems")
}

// measure works on a copy of the index. That works for snapshots, and with a name server of any release.
func (a *app) measure(ctx context.Context, cell *client.Cell, at location, depth int) (_ *usageReport, err error) {
	bar := a.NewProgress("reading the index", 0)
	fs, err := a.openNode(ctx, cell, at.name, node.Config{Owner: "strake fs usage", Frozen: true, IndexProgress: bar.Add})
	bar.Finish()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, fs.Close(ctx)) }()
	top, err := paths.Walker{FS: fs}.Stat(ctx, at.path, true)
	if err != nil {
		return nil, errs.Wrap(paths.Explain(err, at.path), "measure file system %s", at.name)
	}
	return newUsageReport(at.name, path.Join("/", at.path), fs.UsageBelow(top.Inode, depth)), nil
}
