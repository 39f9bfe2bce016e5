package archivecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/client/archive"
	"strake/client/s3"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
)

const restoreHelp = `Copy an archive into a cell. If the volume does not exist, it is created with the snapshot and its
content. If it exists, it gains the snapshot and is otherwise unchanged; "strake snapshot rollback" or
"strake volume clone" then makes that writable. A checkpoint is saved under its run and step,
at its original place in the run's order, so jobs still resume from a more recent one.

Nothing appears under the name until all data has matched its SHA-256. To resume after an
interruption, run the same command again; a checkpoint starts over.

--all restores each volume's newest archive, then all tags and checkpoints. It takes no name, or a VOLUME
or TENANT/. It continues after a failure, lists what it could not restore, and then exits with 1.
A renamed volume gets its last name. Removed volumes come back too, unless you give --skip-removed.
It also restores the classes, tenants and policies that the cell lacks. With --policies-to, a policy that
it cannot restore is a failure. So is a lost newest manifest; the volume then gets the archive before it.

If a tag was removed and created again, its name means the later version. The earlier one is NAME@TAG.ID.

--to-file needs no cell. A snapshot or tag becomes a sparse raw image, a file system a tar file, and a
checkpoint a directory that PyTorch loads.

--salvage restores what is intact in a damaged archive, as NAME@SNAPSHOT.salvaged. Unreadable ranges
become zeros and are listed, and the exit code is then 1.`

func (a *app) restore() *cobra.Command {
	var o archive.RestoreOptions
	var tier cli.Tier
	var all, salvage, force bool
	var file, policiesTo string
	c := a.withStore(&cobra.Command{
		Use: "restore NAME@SNAPSHOT s3://BUCKET/PREFIX", Short: "copy an archive into a cell", Long: restoreHelp,
		Args: argsUnlessAll(&all),
		Example: "  strake archive restore train@monday s3://backup/cell1\n  strake archive restore train@monday s3://backup/cell1 --as copy\n" +
			"  strake archive restore --all s3://backup/cell1 --policies-to s3://backup/cell2\n  strake archive restore train@monday s3://backup/cell1 --to-file train.img",
	}, func(c *cobra.Command, store *archive.Store, args []string) error {
		if (o.K == 0) != (o.M == 0) {
			return cli.Usagef("--k and --m must be given together, e.g. --k 4 --m 2")
		}
		if all && (salvage || o.As != "") {
			return cli.Usagef("--salvage and --as apply to one archive, and not to --all")
		}
		if policiesTo != "" && (!all || !s3.IsURL(policiesTo)) {
			return cli.Usagef("--policies-to needs --all, and a store written as s3://BUCKET/PREFIX")
		}
		if o.SkipRemoved && !all {
			return cli.Usagef("--skip-removed needs --all")
		}
		if c.Flags().Changed("tier") {
			o.Tier = tier.String()
		}
		if c.Flags().Changed("to-file") {
			if all || o.As+o.Tier+o.Class != "" || o.K != 0 {
				return cli.Usagef("--to-file does not go with --all, --as, --k, --m, --tier or --class")
			}
			return a.restoreToFile(c.Context(), store, a.FullName(args[0]), file, force, salvage)
		}
		return a.WithCell(c.Context(), func(ctx context.Context, cell *client.Cell) error {
			if all {
				return a.restoreAll(ctx, cell, store, strings.Join(args, ""), policiesTo, o)
			} else if salvage {
				return a.salvage(ctx, cell, store, args[0], o)
			}
			r, err := withProgress(a, func(p archive.Progress) (archive.Result, error) {
				o.Progress = p
				return store.Restore(ctx, cell, args[0], o)
			})
			if err != nil {
				return err
			}
			return a.Print(r, func(w io.Writer) { printRestored(w, r) })
		})
	})
	c.Flags().BoolVar(&all, "all", false, "restore each volume's newest archive, and all tags and checkpoints")
	c.Flags().BoolVar(&o.SkipRemoved, "skip-removed", false, "with --all: leave out the volumes that had been removed")
	c.Flags().BoolVar(&o.Full, "full", false, "copy all data, and share none with the volume's other snapshots")
	c.Flags().StringVar(&policiesTo, "policies-to", "", "with --all: the store that the restored policies archive to (default: this one)")
	c.Flags().StringVar(&file, "to-file", "", "write to this file or device, or - for standard output, instead of a cell")
	c.Flags().BoolVar(&force, "force", false, "with --to-file: overwrite an existing file")
	c.Flags().BoolVar(&salvage, "salvage", false, "continue past unreadable ranges, and list them")
	c.Flags().StringVar(&o.As, "as", "", "name in the cell, VOLUME[@SNAPSHOT] or a run (default: the archive's)")
	c.Flags().IntVar(&o.K, "k", 0, "data shards (default: those of the existing volume, or the archived ones)")
	c.Flags().IntVar(&o.M, "m", 0, "parity shards")
	c.Flags().Var(&tier, "tier", "devices to store a new volume on: hot or warm; without this flag, the archived tier")
	c.Flags().StringVar(&o.Class, "class", "", "class of its writes (default: the volume's)")
	return a.WithMetrics(c)
}

func printRestored(w io.Writer, r archive.Result) {
	switch {
	case r.Existed:
		fmt.Fprintf(w, "the cell already has %s, with the same data\n", r.Name)
	case r.Transferred < r.Content:
		fmt.Fprintf(w, "restored %s: %s of data, of which %s had to be copied\n", r.Name, sizeText(r.Content), sizeText(r.Transferred))
	default:
		fmt.Fprintf(w, "restored %s: %s of data\n", r.Name, sizeText(r.Content))
	}
	if r.VersionRemoved {
		fmt.Fprintf(w, "  the source cell had removed this %s\n", r.Kind)
	}
	printWarning(w, r)
}

// salvage restores the intact parts of an archive. If the copy has gaps, it prints the result and then
// returns an error.
func (a *app) salvage(ctx context.Context, cell *client.Cell, store *archive.Store, name string, o archive.RestoreOptions) error {
	r, err := withProgress(a, func(p archive.Progress) (archive.Salvaged, error) {
		o.Progress = p
		return store.Salvage(ctx, cell, name, o)
	})
	if err != nil {
		return err
	}
	return cmp.Or(a.Print(r, func(w io.Writer) {
		printRestored(w, r.Result)
		printUnreadable(w, r)
	}), gapsIn(r, name, r.Name))
}

func printUnreadable(w io.Writer, r archive.Salvaged) {
	for _, s := range r.Unreadable {
		fmt.Fprintf(w, "unreadable: %d bytes at %d\n", s.Bytes, s.Offset)
	}
	for _, path := range r.LostFiles {
		fmt.Fprintf(w, "unreadable: %q\n", path)
	}
}

// gapsIn returns the error for a copy that is incomplete.
func gapsIn(r archive.Salvaged, name, target string) error {
	if len(r.LostFiles) > 0 {
		return errs.New(errs.Corrupt, "salvage "+name, "%s lacks %s that can't be read", target, layout.CountText(len(r.LostFiles), "file", "files"))
	}
	var lost int64
	for _, s := range r.Unreadable {
		lost += s.Bytes
	}
	if lost == 0 {
		return nil
	}
	return errs.New(errs.Corrupt, "salvage "+name, "%s has zeros for %s in %s that can't be read", target, sizeText(lost), layout.CountText(len(r.Unreadable), "range", "ranges")).
		WithHint("check the copy before you use it, with fsck or `strake dataset verify`")
}

// restoreAll prints each success at once, and the failures at the end.
func (a *app) restoreAll(ctx context.Context, cell *client.Cell, store *archive.Store, pattern, policiesTo string, o archive.RestoreOptions) error {
	defer limitMemory()()
	bars := &phases{app: a}
	o.Progress = bars.update
	restored, failed := []archive.Result{}, failures{}
	err := store.RestoreAll(ctx, cell, pattern, o, func(r archive.Result, err error) {
		bars.finish()
		if err != nil {
			failed.add(r.Name, err)
		} else {
			restored = append(restored, r)
			if !a.JSON() {
				printRestored(a.Out, r)
			}
		}
	})
	if len(restored)+len(failed) == 0 && err != nil {
		return err
	}
	settings, failure := store.RestoreSettings(ctx, cell, pattern, policiesTo)
	if n := len(settings.FailedPolicies); n > 0 && policiesTo != "" && failure == nil {
		failure = errs.New(errs.Conflict, "restore "+store.URL(), "%s could not be restored: %s", layout.CountText(n, "policy", "policies"), strings.Join(settings.FailedPolicies, ", ")).
			WithHint("those volumes have no backups; fix the causes and run the command again, or use `strake policy set`")
	} else if policies, err := cell.Policies(ctx); policiesTo != "" && err == nil && len(policies) == 0 {
		settings.Warnings = append(settings.Warnings, "the archives record no policy, so the cell has no backups")
	}
	return cmp.Or(a.Print(map[string]any{"restored": restored, "failed": failed, "settings": settings}, func(w io.Writer) {
		for _, name := range settings.RemovedVolumes {
			if o.SkipRemoved {
				fmt.Fprintf(w, "left out %s, which had been removed\n", name)
			} else {
				fmt.Fprintf(w, "%s had been removed, and is back; --skip-removed leaves such volumes out\n", name)
			}
		}
		for _, name := range settings.Tenants {
			fmt.Fprintf(w, "restored the settings of tenant %s\n", name)
		}
		for _, name := range settings.Policies {
			fmt.Fprintf(w, "restored the policy of %s\n", name)
		}
		cli.PrintWarnings(w, settings.Warnings)
		failed.print(w)
	}), err, failure)
}
