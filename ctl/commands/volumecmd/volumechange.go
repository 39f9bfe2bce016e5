package volumecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
)

func (a *app) volumeResize() *cobra.Command {
	var bytes cli.Size
	var yes, overcommit bool
	c := &cobra.Command{
		Use: "resize NAME --size SIZE", Short: "grow or shrink a volume", Args: cli.ExactArgs(1),
		Example: "  strake volume resize train --size 20TiB\n  strake volume resize train --size 1TiB --yes",
		RunE: func(cmd *cobra.Command, args []string) error {
			op := "resize volume " + args[0]
			if err := checkVolume(op, bytes.WholeBlocks(), 0, 0, false); err != nil {
				return err
			}
			return a.WithVolume(cmd.Context(), op, args[0], func(ctx context.Context, cell *client.Cell) error {
				err := a.resize(ctx, cell, args[0], client.ResizeOptions{Size: bytes.WholeBlocks(), Shrink: yes, Overcommit: overcommit})
				if err == nil && !a.JSON() {
					bytes.NoteRounding(a.Out)
				}
				return err
			})
		},
	}
	c.Flags().Var(&bytes, "size", "new size; rounded up to a multiple of 4 KiB")
	c.Flags().BoolVar(&yes, "yes", false, "confirm shrinking, which discards the data beyond the new size")
	c.Flags().BoolVar(&overcommit, "overcommit", false, overcommitHelp)
	_ = c.MarkFlagRequired("size")
	return c
}

func (a *app) resize(ctx context.Context, cell *client.Cell, name string, o client.ResizeOptions) error {
	old, err := cell.Volume(ctx, name)
	if err != nil {
		return err
	}
	if o.Size < old.Size && old.FileSystem {
		return errs.New(errs.InvalidArgument, "resize volume "+old.Name, "it is a file system").WithHint("use `strake fs set %s --size SIZE`", old.Name)
	}
	if o.Size < old.Size && !o.Shrink {
		return errs.New(errs.InvalidArgument, "resize volume "+old.Name, "the last %s of %s would be lost",
			layout.SizeText(uint64(old.Size-o.Size)), layout.SizeText(uint64(old.Size))).WithHint("add --yes to shrink the volume and discard that data")
	}
	v, err := cell.ResizeVolumeWith(ctx, name, o)
	if err != nil && o.Size > old.Size {
		return overcommitHint(err)
	}
	if err != nil {
		return err
	}
	return a.Print(v, func(w io.Writer) {
		fmt.Fprintf(w, "%s: %s, was %s\n", v.Name, layout.SizeText(uint64(v.Size)), layout.SizeText(uint64(old.Size)))
	})
}

func (a *app) volumeRemove() *cobra.Command {
	var now, yes bool
	var id uint64
	c := &cobra.Command{
		Use: "rm NAME", Short: "remove a volume (kept for undelete, 24 h by default)", Args: cli.ExactArgs(1),
		Long: `Remove a volume, with its snapshots and tags. It can be restored with "strake volume undelete"
for the time that "strake cell show" reports, 24 hours by default, and keeps its space until then.

--now frees its space immediately. To purge a volume that was removed earlier, add its --id:
without one, the name means the volume in use, if there is one.`,
		Example: "  strake volume rm train --yes\n  strake volume rm train --now --yes",
		RunE: func(cmd *cobra.Command, args []string) error {
			if id != 0 && !now {
				return cli.Usagef("--id requires --now: it selects a volume that is already removed")
			}
			return a.WithVolume(cmd.Context(), "remove volume", args[0], func(ctx context.Context, cell *client.Cell) error {
				return a.remove(ctx, cell, args[0], id, now, yes)
			})
		},
	}
	c.Flags().BoolVar(&now, "now", false, "free its space immediately; this cannot be undone")
	c.Flags().Uint64Var(&id, "id", 0, "with --now: the removed volume with this id, as 'volume ls --removed' shows it")
	c.Flags().BoolVar(&yes, "yes", false, "confirm the removal")
	return c
}

// remove removes a volume. If now is set, it can also purge a volume that was removed earlier, provided that
// no live volume has that name or its id is given.
func (a *app) remove(ctx context.Context, cell *client.Cell, name string, id uint64, now, yes bool) error {
	v, err := cell.Volume(ctx, name)
	before := now && (id != 0 || errors.Is(err, client.ErrNotFound))
	if before {
		v, err = a.removedBefore(ctx, cell, name, id, err)
	}
	if err != nil {
		return err
	}
	var settings client.CellSettings
	if !now {
		if settings, err = cell.CellSettings(ctx); err != nil {
			return err
		}
	}
	keep, read := settings.KeepRemoved, tagsBeingRead(ctx, cell, &v)
	if !yes {
		hint := "add --yes to remove it"
		if removed, _ := cell.RemovedVolumes(ctx, name); now && !before && len(removed) > 0 {
			hint += fmt.Sprintf("; this is the volume in use: to purge a removed one of that name instead, add --id %d", removed[0].ID)
		}
		return errs.New(errs.InvalidArgument, "remove volume "+v.Name, "%s", removalLossText(&v, keep)+beingReadText(read)).WithHint("%s", hint)
	}
	if before {
		_, err = cell.PurgeVolume(ctx, name, v.ID)
	} else {
		err = cell.RemoveVolume(ctx, name, now)
	}
	if err != nil {
		return err
	}
	return a.Print(map[string]any{"removed": v.Name, "undelete_possible": keep > 0, "tags_being_read": cli.OrEmpty(read)}, func(w io.Writer) {
		fmt.Fprintf(w, "removed %s%s\n", v.Name, beingReadText(read))
		if keep > 0 {
			fmt.Fprintf(w, "\nto undo within %s:  strake volume undelete %s\n", layout.DurationText(keep), v.Name)
		}
	})
}

// removedBefore finds the already removed volume that `rm --now` refers to. It returns missing, the error
// from looking up the live volume, if no id is given and no removed volume has that name.
func (a *app) removedBefore(ctx context.Context, cell *client.Cell, name string, id uint64, missing error) (client.VolumeInfo, error) {
	list, err := cell.RemovedVolumes(ctx, name)
	switch {
	case err != nil:
		return client.VolumeInfo{}, err
	case id == 0 && len(list) == 0:
		return client.VolumeInfo{}, missing
	case id == 0 && len(list) == 1:
		return list[0], nil
	}
	for _, v := range list {
		if v.ID == id {
			return v, nil
		}
	}
	return client.VolumeInfo{}, errs.New(errs.InvalidArgument, "remove volume "+name, "%s this name, none with id %d", layout.CountText(len(list), "removed volume has", "removed volumes have"), id).
		WithHint("`strake volume ls --removed` lists them; select one with --id")
}

// removalLossText describes what is lost by removing a volume that can be undeleted for the duration keep.
func removalLossText(v *client.VolumeInfo, keep time.Duration) string {
	with, back := "", "it could be undeleted within "+layout.DurationText(keep)
	if v.Snapshots > 0 {
		with = fmt.Sprintf(", and with it its %s", layout.CountText(v.Snapshots, "snapshot or tag", "snapshots and tags"))
		back = "they could be undeleted within " + layout.DurationText(keep)
	}
	if keep == 0 {
		back = "this cannot be undone"
	}
	return fmt.Sprintf("%s with %s stored would be removed%s; %s", layout.SizeText(uint64(v.Size)), layout.SizeText(v.StoredBytes), with, back)
}

func (a *app) volumeUndelete() *cobra.Command {
	var id uint64
	c := &cobra.Command{
		Use: "undelete NAME", Short: "restore a removed volume", Args: cli.ExactArgs(1),
		Example: "  strake volume undelete train\n  strake volume undelete train --id 17",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithVolume(cmd.Context(), "undelete volume", args[0], func(ctx context.Context, cell *client.Cell) error {
				v, err := cell.UndeleteVolume(ctx, args[0], id)
				if err != nil {
					return err
				}
				return a.Print(v, func(w io.Writer) {
					fmt.Fprintf(w, "restored %s\n", v.Name)
					cli.PrintWarnings(w, v.Warnings)
				})
			})
		},
	}
	c.Flags().Uint64Var(&id, "id", 0, "id of the volume, if several removed volumes have the same name")
	return c
}
