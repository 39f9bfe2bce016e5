package archivecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"strake/client"
	"strake/client/archive"
	"strake/ctl/cli"
	"strake/ctl/dcp"
	"strake/ctl/hostio"
	"strake/internal/errs"
)

// restoreToFile restores an archive to a local path. It needs no cell.
func (a *app) restoreToFile(ctx context.Context, store *archive.Store, name, path string, force, salvage bool) error {
	report := func(r archive.Result, form string) func(io.Writer) {
		return func(w io.Writer) {
			fmt.Fprintf(w, "restored %s to %s, as %s: %s of data\n", r.Name, path, form, sizeText(r.Content))
			printWarning(w, r)
		}
	}
	switch c, err := store.OpenCheckpoint(ctx, name); {
	case err == nil && salvage:
		return cli.Usagef("a checkpoint cannot be salvaged, because jobs would resume from its zeros")
	case err == nil && (path == "" || path == "-"):
		return cli.Usagef("a checkpoint needs the name of a directory")
	case err == nil:
		r, err := withProgress(a, func(p archive.Progress) (archive.Result, error) {
			return archive.Result{Info: c.Info, Transferred: c.Size}, exportCheckpoint(ctx, c, path, p)
		})
		if err != nil {
			return err
		}
		return a.Print(r, report(r, "a directory for PyTorch"))
	case errs.KindOf(err) != errs.InvalidArgument:
		return err
	}
	listed, err := store.List(ctx, name)
	if err != nil {
		return err
	}
	// Anyone who can read a tar file can read every file in it, regardless of their permissions.
	private := slices.ContainsFunc(listed, func(a archive.Info) bool { return a.Key != "" || a.FileSystem })
	return a.WithTargetOptions(ctx, path, hostio.TargetOptions{Note: a.NewNotes().Add, Overwrite: force, Private: private}, func(to *hostio.Target) error {
		r, err := withProgress(a, func(p archive.Progress) (archive.Salvaged, error) {
			return store.Export(ctx, name, to, archive.ExportOptions{Salvage: salvage, Progress: p})
		})
		if err == nil {
			err = to.Commit(ctx)
		}
		if err != nil {
			return err
		}
		form := "a raw image"
		if r.FileSystem {
			form = "a tar file"
		}
		return cmp.Or(a.PrintBeside(to, r, func(w io.Writer) {
			report(r.Result, form)(w)
			printUnreadable(w, r)
		}), gapsIn(r, name, path))
	})
}

func exportCheckpoint(ctx context.Context, c *archive.Checkpoint, dir string, progress archive.Progress) error {
	var done int64
	open := func(ctx context.Context, rank int64) (dcp.ReadFunc, func(), error) {
		return func(p []byte, offset int64) (int, error) {
			return len(p), c.Ranks[rank].ReadBatch(ctx, []client.Range{{Offset: offset, Buf: p}})
		}, func() {}, nil
	}
	return errs.Wrap(dcp.Write(ctx, dcp.Source{Metadata: c.Metadata, RankBytes: c.RankBytes, Private: c.Key != "", Open: open}, dir, func(n int64) {
		done += n
		progress("restoring", done, c.Size)
	}), "restore %s", c.Name)
}
