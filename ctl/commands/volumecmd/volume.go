package volumecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/activity"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
)

func (a *app) volumeCommand() *cobra.Command {
	return cli.Group("volume", "create, list, resize, import and export volumes",
		a.volumeCreate(), a.volumeList(), a.volumeShow(), a.volumeSet(), a.volumeRename(), a.volumeResize(), a.volumeRemove(), a.volumeUndelete(),
		a.volumeImport(), a.volumeExport(), a.volumeClone(), a.volumeFlatten(), a.volumeMove(), a.volumeRecover())
}

func (a *app) volumeCreate() *cobra.Command {
	var bytes cli.Size
	var tier cli.Tier
	var o client.VolumeOptions
	c := &cobra.Command{
		Use: "create NAME --size SIZE", Short: "create a volume", Args: cli.ExactArgs(1),
		Example: "  strake volume create train --size 10TiB\n  strake volume create ckpt --size 2TiB --k 8 --m 3 --class checkpoint",
		RunE: func(cmd *cobra.Command, args []string) error {
			op := "create volume " + args[0]
			geometryGiven := cmd.Flags().Changed("k") || cmd.Flags().Changed("m")
			if geometryGiven && !(cmd.Flags().Changed("k") && cmd.Flags().Changed("m")) && (o.M != 0 || !cmd.Flags().Changed("m")) {
				return cli.Usagef("--k and --m must be given together, e.g. --k 4 --m 2")
			}
			if o.ReserveSpace && o.Overcommit {
				return cli.Usagef("--reserve-space and --overcommit exclude each other")
			}
			if err := checkVolume(op, bytes.WholeBlocks(), o.K, o.M, geometryGiven); err != nil {
				return err
			}
			o.Size, o.Class, o.Tier = bytes.WholeBlocks(), cmp.Or(o.Class, a.Config.Class), tier.String()
			return a.WithVolume(cmd.Context(), op, args[0], func(ctx context.Context, cell *client.Cell) error {
				v, err := cell.CreateVolume(ctx, args[0], o)
				if err != nil && o.ReserveSpace {
					return err
				} else if err != nil {
					return overcommitHint(err)
				}
				return a.Print(v, func(w io.Writer) {
					bytes.NoteRounding(w)
					created(w, v, geometryGiven)
				})
			})
		},
	}
	c.Flags().Var(&bytes, "size", "size, such as 10G or 10GB; rounded up to a multiple of 4 KiB")
	c.Flags().IntVar(&o.K, "k", 0, "data shards, 1 to 16 (default: the widest of 4+2, 2+2, 2+1, 1+1 that survives the loss of a host)")
	c.Flags().IntVar(&o.M, "m", 0, "parity shards, 1 to 4: how many servers may be lost")
	c.Flags().StringVar(&o.Class, "class", "", "default class: inference, training, checkpoint or background")
	c.Flags().Var(&tier, "tier", "devices to store it on: hot or warm")
	c.Flags().BoolVar(&o.Overcommit, "overcommit", false, overcommitHelp)
	c.Flags().BoolVar(&o.ReserveSpace, "reserve-space", false, reserveSpaceHelp)
	_ = c.MarkFlagRequired("size")
	return c
}

const overcommitHelp = "allow a size beyond the cell's capacity; writes fail once the cell is full"

// overcommitHint adds advice to the refusal of a size beyond the cell's capacity.
func overcommitHint(err error) error {
	cannotOvercommit := errors.Is(err, errs.OverQuota) || errors.Is(err, errs.CannotReserve)
	if errs.KindOf(err) != errs.NoSpace || cannotOvercommit {
		return err
	}
	return errs.As(err, errs.NoSpace, "").(*errs.Error).WithHint("choose a smaller size, add devices, or add --overcommit (only written data takes space)")
}

// created prints a new volume's description and suggests the next commands.
func created(w io.Writer, v client.VolumeInfo, geometryGiven bool) {
	fmt.Fprintf(w, "created %s: %s, %d+%d, class %s\n\n", v.Name, layout.SizeText(uint64(v.Size)), v.K, v.M, v.Class)
	if !geometryGiven && v.K+v.M < 4+2 {
		fmt.Fprintf(w, "! using %d+%d: the default 4+2 needs 6 chunk servers that are not dead, and 3 hosts to survive the loss of one: strake server ls\n"+
			"  once you have added servers: strake volume set %s --k 4 --m 2\n\n", v.K, v.M, v.Name)
	}
	cli.Pairs(w, [][2]string{
		{"import data:", "tar c DIR | strake volume import " + v.Name + " -"},
		{"show details:", "strake volume show " + v.Name},
	})
	cli.PrintWarnings(w, v.Warnings)
}

// checkVolume refuses sizes and geometries that no cell can hold.
func checkVolume(op string, bytes int64, k, m int, geometryGiven bool) error {
	switch {
	case bytes < layout.MinVolumeBytes || bytes > layout.MaxVolumeBytes:
		return errs.New(errs.InvalidArgument, op, "invalid size of %d bytes", bytes).
			WithHint("the size must be at least 4 KiB and at most 1 EiB: --size %s", nextSize(bytes))
	case !geometryGiven:
		return nil
	case m == 0:
		return errs.New(errs.InvalidArgument, op, "m = 0 means no parity: losing one server would lose data").
			WithHint("the smallest geometry is 1+1: --k 1 --m 1")
	case k < 1 || k > layout.MaxData || m < 1 || m > layout.MaxParity:
		return errs.New(errs.InvalidArgument, op, "invalid geometry %d+%d", k, m).
			WithHint("k is 1 to %d and m is 1 to %d; the smallest geometry is 1+1", layout.MaxData, layout.MaxParity)
	}
	return nil
}

// nextSize returns the nearest valid size, formatted as a flag value.
func nextSize(bytes int64) string {
	s := cli.Size(min(max(layout.Blocks(min(bytes, layout.MaxVolumeBytes)).Bytes(), layout.MinVolumeBytes), layout.MaxVolumeBytes))
	return s.String()
}

func (a *app) volumeList() *cobra.Command {
	var tenant string
	var removed bool
	c := &cobra.Command{
		Use: "ls", Short: "list volumes", Args: cli.ExactArgs(0), Example: "  strake volume ls\n  strake volume ls --removed",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if tenant != "" && a.ConfinedTo() != "" {
				a.Config.Tenant = tenant
			}
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				if own := cell.Tenant(); own != "" && tenant != "" && tenant != own {
					return errs.New(errs.PermissionDenied, "list the volumes of "+tenant, "this command acts for tenant %s", own).
						WithHint("use a certificate that names this tenant")
				}
				list, err := cell.Volumes(ctx, tenant, removed)
				if err != nil {
					return err
				}
				var followed activity.Standbys
				if !removed { // A replica may have the name of a removed volume.
					followed, err = activity.ReadStandbys(ctx, cell)
				}
				if err != nil {
					return err
				}
				rows := markReplicas(list, followed.Replicas)
				return a.Print(map[string]any{"volumes": rows}, func(w io.Writer) { volumeTable(w, rows, removed) })
			})
		},
	}
	c.Flags().StringVar(&tenant, "tenant", "", "list only this tenant's volumes")
	c.Flags().BoolVar(&removed, "removed", false, "list removed volumes that can still be undeleted")
	return c
}

func volumeTable(w io.Writer, list []listedVolume, removed bool) {
	switch {
	case len(list) == 0 && removed:
		fmt.Fprintln(w, "no removed volumes")
		return
	case len(list) == 0:
		fmt.Fprintln(w, "no volumes; create one: strake volume create NAME --size 10GiB")
		return
	}
	limited := slices.ContainsFunc(list, func(v listedVolume) bool { return v.Limit != client.Rate{} })
	var rows [][]string
	for _, v := range list {
		if removed {
			rows = append(rows, []string{v.Name, strconv.FormatUint(v.ID, 10), layout.SizeText(uint64(v.Size)), layout.SizeText(v.StoredBytes), v.RemovedAt.Format("2006-01-02 15:04:05")})
			continue
		}
		row := []string{v.Name, layout.SizeText(uint64(v.Size)), fmt.Sprintf("%d+%d", v.K, v.M), v.Class,
			activity.StateText(v.stateColumn()), liveColumn(v.VolumeInfo), layout.SizeText(v.StoredBytes), cmp.Or(activity.StateText(v.Health), "-"), v.Tier, v.Holder}
		if limited {
			row = slices.Insert(row, len(row)-1, cmp.Or(limitText(v.VolumeInfo), "-"))
		}
		rows = append(rows, row)
	}
	if removed {
		cli.Table(w, []string{"NAME", "ID", "SIZE", "STORED", "REMOVED (UTC)"}, rows)
		return
	}
	header := []string{"NAME", "SIZE", "GEOMETRY", "CLASS", "STATE", "LIVE", "STORED", "HEALTH", "TIER", "WRITER"}
	if limited { // the writer stays last, because it is long and may be empty
		header = slices.Insert(header, len(header)-1, "LIMIT")
	}
	cli.Table(w, header, rows)
}

func (a *app) volumeShow() *cobra.Command {
	return &cobra.Command{
		Use: "show NAME", Short: "show one volume", Args: cli.ExactArgs(1), Example: "  strake volume show train",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithVolume(cmd.Context(), "show volume", args[0], func(ctx context.Context, cell *client.Cell) error {
				if strings.Contains(args[0], "@") {
					return a.showSnapshot(ctx, cell, args[0])
				}
				v, err := cell.Volume(ctx, args[0])
				if err != nil {
					return err
				}
				return a.Print(v, func(w io.Writer) { volumePairs(w, v) })
			})
		},
	}
}

func volumePairs(w io.Writer, v client.VolumeInfo) {
	kind := ""
	if v.FileSystem {
		kind = "file system (strake fs show " + v.Name + "); the writer, epoch, segments and map are those of its index"
	}
	cli.Pairs(w, [][2]string{
		{"name", v.Name}, {"kind", kind}, {"id", strconv.FormatUint(v.ID, 10)},
		{"size", fmt.Sprintf("%s (%d bytes)", layout.SizeText(uint64(v.Size)), v.Size)},
		{"geometry", geometryText(v)},
		{"rewriting", reshapeText(v)}, {"waits", waitText(v)},
		{"class", v.Class}, {"limit", limitText(v)}, {"tier", tierText(v)}, {"state", activity.StateText(v.State)}, {"health", activity.StateText(v.Health)},
		{"undecided", v.Undecided}, {"blocked", v.Blocked}, {"writer", v.Holder},
		{"epoch", strconv.FormatUint(v.Epoch, 10)},
		{"segments", fmt.Sprintf("%d (%d unsealed)", v.Segments, v.Unsealed)},
		{"live", liveText(v)},
		{"stored", layout.SizeText(v.StoredBytes) + " in sealed segments, parity included"},
		{"garbage", garbageText(v)},
		{"snapshots", snapshotsText(v)}, {"clone of", originText(v)},
		{"reserved", layout.SizeText(v.ReservedBytes) + " by unsealed segments"},
		{"guaranteed", guaranteeText(v)}, {"emergency", emergencyText(v)},
		{"map root", strconv.FormatUint(v.MapRoot, 10)},
	})
	lostLines(w, v.Lost, v.LostHint)
}

// geometryText describes a volume's geometry, and the fault tolerance of the weakest segment that it reads.
func geometryText(v client.VolumeInfo) string {
	if v.Weakest == "" {
		return fmt.Sprintf("%d+%d: up to %d of a segment's %d servers may be lost", v.K, v.M, v.M, v.K+v.M)
	}
	which := "data that is not rewritten yet"
	if v.WeakestInherited {
		which = "data that it shares with its origin"
	}
	return fmt.Sprintf("%d+%d for new data, but only %s may be lost: %s is %s", v.K, v.M, layout.CountText(v.Tolerance, "server", "servers"), which, v.Weakest)
}

// waitText says on one line why a change of geometry or tier cannot finish, and what to do.
func waitText(v client.VolumeInfo) string { return strings.ReplaceAll(v.WaitsFor, "\n", "; ") }

// lostLines prints a notice about a volume's lost segments, if it has any.
func lostLines(w io.Writer, lost, hint string) {
	if lost != "" {
		fmt.Fprintf(w, "\n! %s\n", lost)
		cli.Hanging(w, "    try: ", hint)
	}
}

// liveText describes the amount of live data as of the latest map checkpoint.
func liveText(v client.VolumeInfo) string {
	if v.MapRoot == 0 {
		return "" // live data is not counted until the first map checkpoint
	}
	return layout.SizeText(v.LiveBytes) + " of data as of the latest map checkpoint"
}

// liveColumn formats the amount of live data for a table column.
func liveColumn(v client.VolumeInfo) string {
	if v.MapRoot == 0 {
		return "-"
	}
	return layout.SizeText(v.LiveBytes)
}

func garbageText(v client.VolumeInfo) string {
	if v.MapRoot == 0 {
		return ""
	}
	return layout.SizeText(v.GarbageBytes) + " of the stored bytes, not counting data that snapshots hold"
}

func originText(v client.VolumeInfo) string {
	switch {
	case v.Origin == "":
		return ""
	case v.MapRoot == 0:
		return v.Origin // shared data is not counted until the first map checkpoint
	case v.Flattening:
		return fmt.Sprintf("%s, being flattened: %s to copy", v.Origin, layout.SizeText(v.Inherited))
	}
	return fmt.Sprintf("%s, sharing %s with it", v.Origin, layout.SizeText(v.Inherited))
}

// snapshotsText returns how many snapshots a volume has, and the space that they hold exclusively.
func snapshotsText(v client.VolumeInfo) string {
	switch {
	case v.Snapshots == 0 && v.SnapshotBytes == 0:
		return ""
	case v.Snapshots == 0:
		return fmt.Sprintf("none; removed snapshots that clones depend on hold %s of the stored bytes", layout.SizeText(v.SnapshotBytes))
	}
	return fmt.Sprintf("%d, holding %s of the stored bytes exclusively", v.Snapshots, layout.SizeText(v.SnapshotBytes))
}
