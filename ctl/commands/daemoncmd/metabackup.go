package daemoncmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/ctl/hostio"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/meta"
	"strake/meta/backup"
)

func (a *app) metaBackup() *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use: "backup FILE", Short: "write a backup of the cell's metadata", Args: cli.ExactArgs(1),
		Long: `Write a consistent, checksummed backup of the cell's metadata: volumes, the placement of their
segments, and leases. It does not contain the volumes' data. FILE is a file, a block device, a
pipe, or - for standard output. Only its owner can read a new file.`,
		Example: "  strake meta backup /backup/cell-2026-11-30",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithTargetOptions(cmd.Context(), args[0], hostio.TargetOptions{Note: a.NewNotes().Add, Overwrite: force, Private: true}, func(to *hostio.Target) error {
				return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
					n, err := writeBackup(ctx, cell, to)
					if err != nil || to.IsStdout() {
						return errs.Wrap(err, "back up the metadata")
					}
					return a.Print(map[string]any{"file": args[0], "bytes": n}, func(w io.Writer) { fmt.Fprintf(w, "wrote %s: %s\n", args[0], layout.SizeText(uint64(n))) })
				})
			})
		},
	}
	c.Flags().BoolVar(&force, "force", false, "overwrite an existing file")
	return c
}

// writeBackup receives the whole backup before it writes any of it. A failure of the cell
// then leaves the previous backup on a device intact, and the size can be checked first.
func writeBackup(ctx context.Context, cell *client.Cell, to *hostio.Target) (int64, error) {
	var whole bytes.Buffer
	n, err := cell.Backup(ctx, &whole)
	if err == nil {
		err = to.Begin(ctx, n, n)
	}
	if err == nil {
		err = to.Write(ctx, whole.Bytes())
	}
	if err == nil {
		err = to.Commit(ctx)
	}
	return n, err
}

func (a *app) metaRestore() *cobra.Command {
	c := &cobra.Command{
		Use: "restore FILE --dir DIR --advertise HOST:PORT", Short: "create a metadata server from a backup, when all of them are lost", Args: cli.ExactArgs(1),
		Long: `Create a metadata server's directory from a backup, when all metadata servers of a cell are
permanently lost. FILE is a file, a block device, a pipe, or - for standard input.

The directory must be new or empty, and no metadata server of the cell may be running. The command
checks those named in the backup, those in --cell, and those that the cell's chunk servers last
heard from. Only a refused connection proves that a server is not running. An address that does
not respond, because its machine is lost too, must be named with --gone.

Changes made after the backup are lost: volumes return to about that time, and data that was
deleted or cleaned since may be lost. Shards moved by a drain, rebuild or rebalance are found
again. A volume that had a writer at the time may need strake volume recover with
--accept-loss-after. Chunk servers keep the shards that the backup does not know of.

Then start the server, and add others:
  strake meta serve --dir DIR --listen HOST:PORT
  strake meta serve --dir EMPTY-DIR --listen OTHER:PORT --peers HOST:PORT
  strake meta add OTHER:PORT`,
		Example: "  strake meta restore /backup/cell-2026-11-30 --dir /var/lib/strake/meta --advertise a:7400 --yes",
	}
	return a.restoring(func(ctx context.Context, cfg meta.Config, r meta.Restoration) (backup.About, error) {
		from, err := hostio.OpenSource(ctx, r.File, hostio.SourceOptions{Stdin: c.InOrStdin(), Note: (a.NewNotes()).Add})
		if err != nil {
			return backup.About{}, errs.Wrap(err, "restore the metadata")
		}
		defer from.Close()
		r.From = from.Reader(ctx)
		return meta.Restore(ctx, cfg, r)
	}, "restored", c)
}

func (a *app) metaRecover() *cobra.Command {
	return a.restoring(meta.Recover, "recovered", &cobra.Command{
		Use: "recover OLD-DIR --dir DIR --advertise HOST:PORT", Short: "create a metadata server from a survivor's directory, when the majority is lost", Args: cli.ExactArgs(1),
		Long: `Create the directory of a cell's only metadata server from a surviving server's directory, when
the majority is permanently lost or all addresses changed at once. It works like strake meta
restore with OLD-DIR as the backup: DIR must be new or empty, no metadata server of the cell may
be running, and addresses that do not respond must be named with --gone.

Changes that the other servers committed without this one are lost; if it was up to date, that is
at most their last moment. Writers must reopen their volumes. Without --yes the command prints the
survivor's last log entry: of several survivors, use the one with the highest term, then entry.

Never serve an old directory again. Start the new server, and add others with empty directories:
  strake meta serve --dir DIR --listen HOST:PORT
  strake meta serve --dir EMPTY-DIR --listen OTHER:PORT --peers HOST:PORT
  strake meta add OTHER:PORT`,
		Example: "  strake meta recover /var/lib/strake/meta.old --dir /var/lib/strake/meta --advertise a:7400 --gone b:7400,c:7400 --yes",
	})
}

// checkNewDirectory refuses a directory that cannot become a metadata server's, before the
// backup is consumed and the cell is probed. The root of a fresh file system counts as empty.
func checkNewDirectory(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return errs.As(err, errs.InvalidArgument, "check --dir").(*errs.Error).WithHint("give a new or empty directory")
	}
	for _, e := range entries {
		if e.Name() != "lost+found" {
			return errs.New(errs.Conflict, "check --dir "+dir, "it is not empty: it holds %s", e.Name()).WithHint("give a new or empty directory")
		}
	}
	return hostio.CheckWritable(dir)
}

// afterRestore lists what an administrator must do again once the restored server runs.
func afterRestore() []string {
	return []string{
		"Start the chunk servers. With TLS, users are admitted once one of them has restored the revocations, tenant removals and withdrawn shares that followed the backup.",
		"Make new tokens for those who have not used theirs yet: all tokens are canceled (strake ca token).",
		"Repeat the later changes to tenants, shares and policies (strake tenant ls, strake tag shares, strake policy ls).",
		"Check each policy, and then set it again with --adopt. Until then, it deletes no snapshot or archive from before the restore.",
	}
}

// restoring completes a command that creates a metadata server's directory from its argument.
func (a *app) restoring(do func(context.Context, meta.Config, meta.Restoration) (backup.About, error), done string, c *cobra.Command) *cobra.Command {
	var cfg meta.Config
	var r meta.Restoration
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if err := checkNewDirectory(cfg.Dir); err != nil {
			return err
		}
		var err error
		if cfg.Policy, err = a.ServerPolicy(identity.Meta, true); err != nil { // used only to check whether the cell still runs
			return err
		}
		cfg.Logger = a.devLogger(false)
		r.File, r.Cell = args[0], a.Config.Cell
		about, err := do(cmd.Context(), cfg, r)
		if err != nil {
			return err
		}
		result := struct {
			backup.About
			ToDo []string `json:"to_do"`
		}{about, afterRestore()}
		return a.Print(result, func(w io.Writer) {
			fmt.Fprintf(w, "%s cell %016x as of log entry %d\n\nstart it:  strake meta serve --dir %s --listen %s\n\nthen:\n", done, about.Cell, about.Applied, cfg.Dir, cfg.Advertise)
			for _, step := range result.ToDo {
				cli.Hanging(w, "  - ", step)
			}
		})
	}
	f := c.Flags()
	f.StringVar(&cfg.Dir, "dir", "", "the new server's directory")
	f.StringVar(&cfg.Advertise, "advertise", "", "address at which other servers reach it; also its permanent name")
	f.StringSliceVar(&r.Gone, "gone", nil, "addresses that need not respond, because their servers are permanently lost")
	f.BoolVar(&r.Yes, "yes", false, "confirm the loss of later changes")
	_ = c.MarkFlagRequired("dir")
	_ = c.MarkFlagRequired("advertise")
	return c
}
