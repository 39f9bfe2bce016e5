package ctl

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/internal/errs"
	"strake/meta"
	"strake/meta/backup"
)

func (a *app) metaBackup() *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use: "backup FILE", Short: "write a backup of the cell's metadata", Args: exactArgs(1),
		Long: `Write a backup of the cell's metadata, of one moment and with a checksum: volumes, where
their segments lie, leases. The volumes' data is not in it. - is standard output.`,
		Example: "  strake meta backup /backup/cell-2026-11-30",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				to, err := openTarget(args[0], a.out, force)
				if err != nil {
					return errs.Wrap(err, "back up the metadata")
				}
				defer to.Abort()
				n, err := cell.Backup(ctx, to)
				if err == nil {
					err = to.Commit()
				}
				if err != nil {
					return errs.Wrap(err, "back up the metadata")
				}
				if args[0] == "-" {
					return nil
				}
				return a.print(map[string]any{"file": args[0], "bytes": n}, func(w io.Writer) { fmt.Fprintf(w, "wrote %s: %s\n", args[0], sizeText(uint64(n))) })
			})
		},
	}
	c.Flags().BoolVar(&force, "force", false, "overwrite an existing file")
	return c
}

func (a *app) metaRestore() *cobra.Command {
	return a.restoring(meta.Restore, "restored", &cobra.Command{
		Use: "restore FILE --dir DIR --advertise HOST:PORT", Short: "make a new metadata server of a backup, when all of them are lost", Args: exactArgs(1),
		Long: `Make the directory of a metadata server of a backup, when all metadata servers of a cell
are lost for ever. The directory must be new or empty, and no metadata server of the
cell may run: those that the backup names, those of --cell, and those that the cell's
chunk servers heard last are asked. Only a refused connection says that nobody is there;
what says nothing, because its machine is lost too, must be named with --gone.

What happened after the backup is forgotten: volumes go back to about that time, and
what was deleted or cleaned since may be lost. Shards that a drain, rebuild or rebalance
has moved are found again. A volume that had a writer then may need strake volume recover
with --accept-loss-after. Chunk servers keep what they have of the time that the backup
knows nothing of. Then start it, and add other servers:
  strake meta serve --dir DIR --listen HOST:PORT
  strake meta serve --dir EMPTY-DIR --listen OTHER:PORT --peers HOST:PORT
  strake meta add OTHER:PORT`,
		Example: "  strake meta restore /backup/cell-2026-11-30 --dir /var/lib/strake/meta --advertise a:7400 --yes",
	})
}

func (a *app) metaRecover() *cobra.Command {
	return a.restoring(meta.Recover, "recovered", &cobra.Command{
		Use: "recover OLD-DIR --dir DIR --advertise HOST:PORT", Short: "make a new metadata server of one that is left, when most are lost", Args: exactArgs(1),
		Long: `Make the directory of a cell's only metadata server from that of one that is left, when
most are lost for ever, or all addresses changed at once. It is strake meta restore with
OLD-DIR as the backup: DIR must be new or empty, no metadata server of the cell may run, and
what says nothing must be named with --gone.

What the others did without this server is forgotten; if it kept up, that is their last
moment at most. Writers have to open their volumes again. Without --yes it tells its last
log entry: of several that are left take the one with the highest term, then entry.

No old directory may be served again. Start the new one, and add others that are empty:
  strake meta serve --dir DIR --listen HOST:PORT
  strake meta serve --dir EMPTY-DIR --listen OTHER:PORT --peers HOST:PORT
  strake meta add OTHER:PORT`,
		Example: "  strake meta recover /var/lib/strake/meta.old --dir /var/lib/strake/meta --advertise a:7400 --gone b:7400,c:7400 --yes",
	})
}

// restoring completes a verb that makes a metadata server's directory of its argument.
func (a *app) restoring(do func(context.Context, meta.Config, meta.Restoration) (backup.About, error), done string, c *cobra.Command) *cobra.Command {
	var cfg meta.Config
	var r meta.Restoration
	c.RunE = func(cmd *cobra.Command, args []string) error {
		cfg.Logger = a.devLogger(false)
		r.File, r.Cell = args[0], a.config.Cell
		about, err := do(cmd.Context(), cfg, r)
		if err != nil {
			return err
		}
		return a.print(about, func(w io.Writer) {
			fmt.Fprintf(w, "%s cell %016x as of log entry %d\n\nstart it:  strake meta serve --dir %s --listen %s\n", done, about.Cell, about.Applied, cfg.Dir, cfg.Advertise)
		})
	}
	f := c.Flags()
	f.StringVar(&cfg.Dir, "dir", "", "the new server's directory")
	f.StringVar(&cfg.Advertise, "advertise", "", "address that others will reach it by, its name for ever")
	f.StringSliceVar(&r.Gone, "gone", nil, "addresses that need not answer: what was there is lost for ever")
	f.BoolVar(&r.Yes, "yes", false, "do it")
	_ = c.MarkFlagRequired("dir")
	_ = c.MarkFlagRequired("advertise")
	return c
}
