package fscmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/activity"
	"strake/ctl/cli"
	"strake/files"
	"strake/internal/errs"
	"strake/internal/layout"
)

const overcommitHelp = "allow a size beyond the cell's capacity; writes fail once the cell is full"

type app struct{ *cli.App }

// Commands returns the package's top-level commands.
func Commands(shared *cli.App) []*cobra.Command {
	a := &app{shared}
	return []*cobra.Command{cli.Group("fs", "manage file systems that many nodes read and write",
		a.createCommand(), a.listCommand(), a.showCommand(), a.usageCommand(), a.quotaCommand(), a.locksCommand(), a.setCommand(), a.upgradeCommand(),
		a.removeCommand(), a.checkCommand(), a.repairCommand())}
}

func sizeText[T int64 | uint64](n T) string { return layout.SizeText(uint64(n)) }

func (a *app) createCommand() *cobra.Command {
	var o client.FileSystemOptions
	var size cli.Size
	var tier cli.Tier
	c := &cobra.Command{
		Use: "create NAME --size SIZE", Short: "create a file system", Args: cli.ExactArgs(1),
		Example: "  strake fs create runs --size 50TiB\n  strake fs create kv --size 10TiB --cache --class inference",
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("k") != cmd.Flags().Changed("m") {
				return cli.Usagef("--k and --m must be given together, e.g. --k 4 --m 2")
			}
			o.Size, o.Class, o.Tier = size.WholeBlocks(), cmp.Or(o.Class, a.Config.Class), tier.String()
			return a.WithVolume(cmd.Context(), "create file system", args[0], func(ctx context.Context, cell *client.Cell) error {
				fs, err := cell.CreateFileSystem(ctx, args[0], o)
				if err != nil {
					return overcommitHint(err)
				}
				return a.Print(fs, func(w io.Writer) {
					size.NoteRounding(w)
					fmt.Fprintf(w, "created %s %s: %s, %d+%d, class %s\n\n", kind(fs), fs.Name, sizeText(fs.Size), fs.K, fs.M, fs.Class)
					fmt.Fprintf(w, "mount it on each node:  strake mount %s DIR\n", fs.Name)
				})
			})
		},
	}
	f := c.Flags()
	f.Var(&size, "size", "limit for the data of all files, such as 10G or 10GB")
	f.BoolVar(&o.Cache, "cache", false, "remove the oldest files when it is full; this cannot be changed")
	f.IntVar(&o.K, "k", 0, "data shards, 1 to 16 (default: the widest of 4+2, 2+2, 2+1, 1+1 that survives the loss of a host)")
	f.IntVar(&o.M, "m", 0, "parity shards, 1 to 4: how many servers may be lost")
	f.StringVar(&o.Class, "class", "", "default class: inference, training, checkpoint or background")
	f.Var(&tier, "tier", "devices to store it on: hot or warm")
	f.BoolVar(&o.Overcommit, "overcommit", false, overcommitHelp)
	_ = c.MarkFlagRequired("size")
	return c
}

func overcommitHint(err error) error {
	if errs.KindOf(err) != errs.NoSpace || errors.Is(err, errs.OverQuota) {
		return err
	}
	return errs.As(err, errs.NoSpace, "").(*errs.Error).WithHint("choose a smaller size, add devices, or add --overcommit (only written data takes space)")
}

func kind(fs client.FileSystemInfo) string {
	if fs.Cache {
		return "cache"
	}
	return "file system"
}

func formatText(fs client.FileSystemInfo) string {
	switch {
	case fs.Format >= files.ACLFormat || fs.Format >= files.LinksFormat && fs.Cache:
		return fmt.Sprint(fs.Format)
	case fs.Format >= files.LinksFormat:
		return fmt.Sprintf("%d, without ACLs or quotas on directories; see strake fs upgrade --help", fs.Format)
	}
	return fmt.Sprintf("%d, without hard links, pipes, sockets or extended attributes; see strake fs upgrade --help", fs.Format)
}

// reported formats a statistic that comes from the name server. It returns "-" if the name server has not
// reported it.
func reported(fs client.FileSystemInfo, figure any) string {
	if !hasReported(fs) {
		return "-"
	}
	return fmt.Sprint(figure)
}

// hasReported reports whether a name server has said what a file system uses.
func hasReported(fs client.FileSystemInfo) bool {
	return fs.State != "starting" && (fs.State != "failing" || fs.Names > 0)
}

func (a *app) listCommand() *cobra.Command {
	return &cobra.Command{
		Use: "ls", Short: "list the file systems", Args: cli.ExactArgs(0), Example: "  strake fs ls",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				list, err := cell.FileSystems(ctx, "")
				if err != nil {
					return err
				}
				return a.Print(map[string]any{"file_systems": cli.OrEmpty(list)}, func(w io.Writer) { printList(w, list) })
			})
		},
	}
}

func printList(w io.Writer, list []client.FileSystemInfo) {
	if len(list) == 0 {
		fmt.Fprintln(w, "no file systems; create one: strake fs create NAME --size 1TiB")
		return
	}
	var rows [][]string
	for _, fs := range list {
		rows = append(rows, []string{fs.Name, kind(fs), sizeText(fs.Size), reported(fs, sizeText(fs.UsedBytes)), reported(fs, fs.Names), reported(fs, fs.Nodes), fs.Class, fs.State, activity.StateText(fs.Health)})
	}
	cli.Table(w, []string{"NAME", "KIND", "SIZE", "USED", "NAMES", "NODES", "CLASS", "STATE", "HEALTH"}, rows)
}

func (a *app) showCommand() *cobra.Command {
	return &cobra.Command{
		Use: "show NAME", Short: "show a file system, its nodes, and the files that they are writing", Args: cli.ExactArgs(1), Example: "  strake fs show runs",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithVolume(cmd.Context(), "show file system", args[0], func(ctx context.Context, cell *client.Cell) error {
				return a.show(ctx, cell, args[0])
			})
		},
	}
}

func (a *app) show(ctx context.Context, cell *client.Cell, name string) error {
	fs, err := cell.FileSystem(ctx, name)
	if err != nil {
		return err
	}
	out := shown{FileSystemInfo: fs, NodeList: listNodes(ctx, cell, fs)}
	if out.NodeList != nil {
		out.openSpace = openSpaceIn(askBalances(ctx, cell, fs))
	}
	return a.Print(out, func(w io.Writer) {
		lines := [][2]string{
			{"name", fs.Name}, {"kind", kind(fs)}, {"size", sizeText(fs.Size)}, {"used", reported(fs, sizeText(fs.UsedBytes))},
			{"stored", sizeText(fs.StoredBytes) + " in sealed segments, with parity"}, {"names", reported(fs, fs.Names)}, {"nodes", reported(fs, fs.Nodes)},
			{"snapshots", fmt.Sprint(fs.Snapshots)}, {"geometry", fmt.Sprintf("%d+%d", fs.K, fs.M)}, {"class", fs.Class}, {"tier", fs.Tier},
			{"format", formatText(fs)}, {"health", activity.StateText(fs.Health)}, {"state", fs.State}, {"name server", reported(fs, fmt.Sprint("on chunk server ", fs.Server))},
		}
		lines = append(lines, out.openSpace.lines()...)
		if fs.Problem != "" {
			lines = append(lines, [2]string{"problem", fs.Problem})
		}
		if fs.Health == "lost" || fs.State == "failing" {
			lines = append(lines, [2]string{"next", "strake fs check " + fs.Name})
		}
		cli.Pairs(w, lines)
		printNodes(w, out.NodeList)
	})
}
