package volumecmd

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
)

func (a *app) snapshotCommand() *cobra.Command {
	return cli.Group("snapshot", "create, compare and roll back to snapshots",
		a.snapshotCreate(), a.snapshotList(), a.showCommand("snapshot", "train@monday"), a.removeCommand("snapshot", "a snapshot or a tag", "train@monday"), a.snapshotRollback(), a.snapshotDiff())
}

// checkSnapshots rejects invalid snapshot names. It runs before the cell is dialed.
func checkSnapshots(op string, names ...string) error {
	for _, name := range names {
		n, err := layout.ParseVolumeName(name)
		if err == nil && n.Snapshot == "" {
			err = fmt.Errorf("%q names a volume, not a snapshot", name)
		}
		if err != nil {
			return errs.As(err, errs.InvalidArgument, "%s", op).(*errs.Error).WithHint("name a snapshot as [tenant/]volume@name")
		}
	}
	return nil
}

// withSnapshots is WithCell for a command on snapshots of volumes in one cell. In a fleet, it
// looks up the cell that has the first volume.
func (a *app) withSnapshots(ctx context.Context, op string, names []string, f func(context.Context, *client.Cell) error) error {
	if err := checkSnapshots(op, names...); err != nil {
		return err
	}
	return a.withCellOf(ctx, names[0], f)
}

// withCellOf is WithCell for the name of a volume or a snapshot. In a fleet, it looks up the cell that has the volume.
func (a *app) withCellOf(ctx context.Context, name string, f func(context.Context, *client.Cell) error) error {
	volume, _, _ := strings.Cut(name, "@")
	if err := a.FindCell(ctx, volume); err != nil {
		return err
	}
	return a.WithCell(ctx, f)
}

func (a *app) snapshotCreate() *cobra.Command {
	return &cobra.Command{
		Use: "create VOLUME@NAME...", Short: "snapshot one or more volumes", Args: someArgs,
		Long: `Take snapshots. Each holds every write that was acknowledged before the command. Snapshots of
several volumes are taken atomically: all or none. A writer on another node is asked to flush
first; if it does not respond within 5 s, the command fails and names it.`,
		Example: "  strake snapshot create train@monday\n  strake snapshot create model@step-1000 optimizer@step-1000",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withSnapshots(cmd.Context(), "create snapshot", args, func(ctx context.Context, cell *client.Cell) error {
				list, err := cell.CreateSnapshots(ctx, args...)
				if err != nil {
					return err
				}
				return a.Print(map[string]any{"snapshots": cli.OrEmpty(list)}, func(w io.Writer) {
					for _, s := range list {
						fmt.Fprintf(w, "created %s\n", s.Name)
					}
				})
			})
		},
	}
}

// someArgs requires at least one argument.
func someArgs(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return cli.Usagef("%s takes at least 1 argument: %s", cmd.CommandPath(), cmd.UseLine())
	}
	return nil
}

func (a *app) snapshotList() *cobra.Command {
	var after uint64
	var most int
	c := &cobra.Command{
		Use: "ls VOLUME", Short: "list a volume's snapshots and tags, oldest first", Args: cli.ExactArgs(1),
		Long: `List a volume's snapshots and tags, oldest first. FREES is about what removing that one alone
frees, with parity. Data that several snapshots share counts for none of them.`,
		Example: "  strake snapshot ls train\n  strake snapshot ls train --after 120 --most 100 -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			if most < 0 {
				return cli.Usagef("--most %d: expected 0 (all) or more", most)
			}
			return a.WithVolume(cmd.Context(), "list snapshots", args[0], func(ctx context.Context, cell *client.Cell) error {
				return a.listSnapshots(ctx, cell, args[0], after, most, false)
			})
		},
	}
	c.Flags().Uint64Var(&after, "after", 0, "start after the snapshot with this ID")
	c.Flags().IntVar(&most, "most", 0, "maximum number to list (default: all)")
	return c
}

// listSnapshots prints a volume's snapshots, or only its tags.
func (a *app) listSnapshots(ctx context.Context, cell *client.Cell, volume string, after uint64, most int, tags bool) error {
	var all []client.SnapshotInfo
	next := after
	for {
		page, more, err := cell.SnapshotsWithSpace(ctx, volume, next, most, tags)
		if err != nil {
			return err
		}
		all, next = append(all, page...), more
		if more == 0 || most > 0 && len(all) >= most {
			break
		}
	}
	return a.Print(map[string]any{"snapshots": cli.OrEmpty(all), "next": next}, func(w io.Writer) {
		fs, err := cell.FileSystem(ctx, volume)
		isFileSystem := err == nil
		switch {
		case isFileSystem && fs.Cache:
			fmt.Fprintln(w, "a cache has no snapshots or tags")
		case isFileSystem && tags:
			fmt.Fprintf(w, "a file system has no tags; list its snapshots: strake snapshot ls %s\n", volume)
		default:
			snapshotTable(w, volume, all, tags)
		}
		// The cell knows which segments are lost, but only a snapshot's index says whether its files need them.
		if isFileSystem && fs.Health == "lost" && len(all) > 0 {
			fmt.Fprintf(w, "\n! the file system has unreadable data; list a snapshot's affected files: strake fs check %s@NAME\n", volume)
		}
	})
}

func snapshotTable(w io.Writer, volume string, list []client.SnapshotInfo, tags bool) {
	if len(list) == 0 {
		what := "snapshot"
		if tags {
			what = "tag"
		}
		fmt.Fprintf(w, "no %ss; create one: strake %s create %s@NAME\n", what, what, volume)
		return
	}
	var rows [][]string
	for _, s := range list {
		rows = append(rows, []string{strconv.FormatUint(s.ID, 10), s.Name, kindText(s), layout.SizeText(uint64(s.Size)), s.CreatedAt.Format("2006-01-02 15:04:05"), readiness(s), layout.SizeText(s.FreesBytes + s.CleanableBytes), strings.Join(s.Holds, ",")})
	}
	cli.Table(w, []string{"ID", "NAME", "KIND", "SIZE", "CREATED (UTC)", "DIGEST", "FREES", "HELD BY"}, rows)
}

func kindText(s client.SnapshotInfo) string {
	if s.Lost {
		return s.Kind + " (unreadable)"
	}
	return s.Kind
}

// readiness returns a tag's shortened digest, or "not ready" while the digest is being computed.
func readiness(s client.SnapshotInfo) string {
	switch {
	case s.Kind != "tag":
		return ""
	case !s.Ready:
		return "not ready"
	case s.Evicted != nil:
		return s.Digest[:12] + " (evicted)"
	case s.DigestVersion == 1:
		return s.Digest[:12] + " (v1)"
	}
	return s.Digest[:12]
}

func (a *app) showCommand(noun, example string) *cobra.Command {
	return &cobra.Command{
		Use: "show VOLUME@NAME", Short: "show one " + noun + ", and what removing it would free", Args: cli.ExactArgs(1),
		Example: "  strake " + noun + " show " + example,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withSnapshots(cmd.Context(), "show snapshot", args, func(ctx context.Context, cell *client.Cell) error {
				return a.showSnapshot(ctx, cell, args[0])
			})
		},
	}
}

func (a *app) showSnapshot(ctx context.Context, cell *client.Cell, name string) error {
	s, err := cell.Snapshot(ctx, name)
	if err != nil {
		return err
	}
	return a.Print(s, func(w io.Writer) {
		var evictedTo string
		if s.Evicted != nil {
			evictedTo = s.Evicted.URL
		}
		cli.Pairs(w, [][2]string{
			{"name", s.Name}, {"id", strconv.FormatUint(s.ID, 10)}, {"kind", kindText(s)},
			{"size", fmt.Sprintf("%s (%d bytes)", layout.SizeText(uint64(s.Size)), s.Size)},
			{"created", s.CreatedAt.Format("2006-01-02 15:04:05 UTC")},
			{"digest", digestText(s.Digest, s.DigestVersion)}, {"held by", strings.Join(s.Holds, ", ")}, {"clones", strings.Join(s.Clones, ", ")},
			{"evicted to", evictedTo}, {"removal frees", freesText(&s)},
		})
	})
}

// freesText describes the space that removing a snapshot frees, or what prevents that.
func freesText(s *client.SnapshotInfo) string {
	switch {
	case len(s.Clones) > 0:
		return "nothing while clones depend on it: " + strings.Join(s.Clones, ", ")
	case s.Open:
		return "nothing while a reader has it open"
	case s.CleanableBytes == 0:
		return layout.SizeText(s.FreesBytes) + ", parity included"
	}
	return fmt.Sprintf("%s, and about %s more by cleaning, parity included", layout.SizeText(s.FreesBytes), layout.SizeText(s.CleanableBytes))
}

func (a *app) snapshotRollback() *cobra.Command {
	var force, yes bool
	c := &cobra.Command{
		Use: "rollback VOLUME@NAME", Short: "reset a volume to one of its snapshots", Args: cli.ExactArgs(1),
		Long: `Reset a volume to one of its snapshots, without copying data. The previous content is kept
as an automatic snapshot; roll back to that one to undo the rollback. The command fails while
the volume has a writer, unless --force is given.`,
		Example: "  strake snapshot rollback model@step-1000 --yes",
		RunE: func(cmd *cobra.Command, args []string) error {
			op := "roll back to " + args[0]
			return a.withSnapshots(cmd.Context(), op, args, func(ctx context.Context, cell *client.Cell) error {
				name := cli.NameIn(cell, args[0])
				if !yes {
					return errs.New(errs.InvalidArgument, "roll back to "+name, "writes since the snapshot would leave the volume and be kept only in an automatic snapshot").WithHint("add --yes to roll back")
				}
				v, kept, err := cell.RollbackVolume(ctx, name, force)
				if err != nil {
					return cli.TakeOverHint(err, "snapshot rollback "+name+" --yes")
				}
				return a.Print(map[string]any{"volume": v, "kept": kept}, func(w io.Writer) {
					fmt.Fprintf(w, "rolled %s back to %s\n\n", v.Name, name)
					cli.Pairs(w, [][2]string{{"previous content:", kept.Name}})
				})
			})
		},
	}
	c.Flags().BoolVar(&force, "force", false, "fence the volume's current writer")
	c.Flags().BoolVar(&yes, "yes", false, "confirm the rollback")
	return c
}

func (a *app) volumeClone() *cobra.Command {
	return &cobra.Command{
		Use: "clone VOLUME@NAME NEW", Short: "create a writable volume from a snapshot", Args: cli.ExactArgs(2),
		Long: `Create a writable volume from a snapshot, without copying data. The clone takes no space until
it is written. The data that it shares with the snapshot is kept until the clone is removed
or flattened.`,
		Example: "  strake snapshot create base@v1\n  strake volume clone base@v1 experiment",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withSnapshots(cmd.Context(), "clone", args[:1], func(ctx context.Context, cell *client.Cell) error {
				v, err := cell.CloneVolume(ctx, args[0], args[1])
				if err != nil {
					return err
				}
				return a.Print(v, func(w io.Writer) { fmt.Fprintf(w, "created %s, a clone of %s\n", v.Name, args[0]) })
			})
		},
	}
}
