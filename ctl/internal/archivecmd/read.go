package archivecmd

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/client/archive"
	"strake/client/dataset"
	"strake/ctl/internal/cli"
	"strake/ctl/internal/datasetcmd"
	"strake/internal/errs"
)

func (a *app) list() *cobra.Command {
	return withStore(&cobra.Command{
		Use: "ls s3://BUCKET/PREFIX [VOLUME|TENANT/]", Short: "list the archives in a store",
		Args:    func(c *cobra.Command, args []string) error { return cli.ExactArgs(min(max(len(args), 1), 2))(c, args) },
		Long:    "List the archives of all volumes, of one tenant or of one volume, oldest first. It needs no cell.",
		Example: "  strake archive ls s3://backup/cell1\n  strake archive ls s3://backup/cell1 train",
	}, func(c *cobra.Command, store *archive.Store, args []string) error {
		list, err := store.List(c.Context(), strings.Join(args, ""))
		if err != nil {
			return err
		}
		return a.Print(map[string]any{"archives": cli.OrEmpty(list)}, func(w io.Writer) { printArchives(w, store, list) })
	})
}

func printArchives(w io.Writer, store *archive.Store, list []archive.Info) {
	if len(list) == 0 {
		fmt.Fprintf(w, "no archives; create one: strake archive create VOLUME@SNAPSHOT %s\n", store.URL())
		return
	}
	var rows [][]string
	var problems []string
	for _, info := range list {
		row := []string{info.Name, info.State}
		if info.State == archive.StateComplete {
			row = append(row, info.Kind, sizeText(info.Size), sizeText(info.Content), info.TakenAt.Format(time.DateTime), fmt.Sprintf("%.12s", info.Digest))
		} else if info.Problem != "" {
			problems = append(problems, info.Problem)
		}
		rows = append(rows, row)
	}
	cli.Table(w, []string{"NAME", "STATE", "KIND", "SIZE", "DATA", "TAKEN (UTC)", "DIGEST"}, rows)
	cli.PrintWarnings(w, problems)
}

func (a *app) verify() *cobra.Command {
	return withStore(&cobra.Command{
		Use: "verify NAME@SNAPSHOT s3://BUCKET/PREFIX", Short: "download an archive and check its SHA-256", Args: cli.ExactArgs(2),
		Long:    "Compare every block of an archive with its SHA-256, and the whole with its digest. It needs no cell.",
		Example: "  strake archive verify train@monday s3://backup/cell1",
	}, func(c *cobra.Command, store *archive.Store, args []string) error {
		r, err := withProgress(a, func(p archive.Progress) (archive.Result, error) { return store.Verify(c.Context(), args[0], p) })
		if err != nil {
			return err
		}
		return a.Print(r, func(w io.Writer) { fmt.Fprintf(w, "%s is intact: %s of data\n", r.Name, sizeText(r.Content)) })
	})
}

const restoreHelp = `Copy an archive into a cell. If the volume does not exist, it is created with the snapshot and its
content. If it exists, it gains the snapshot and is otherwise unchanged; "strake snapshot rollback" or
"strake volume clone" then makes that writable. A checkpoint is saved under its run and step,
and becomes the run's most recent, even if the run has higher steps.

Nothing appears under the name until all data has matched its SHA-256. To resume after an
interruption, run the same command again; a checkpoint starts over.`

func (a *app) restore() *cobra.Command {
	var o archive.RestoreOptions
	var tier cli.Tier
	c := withStore(&cobra.Command{
		Use: "restore NAME@SNAPSHOT s3://BUCKET/PREFIX", Short: "copy an archive into a cell", Long: restoreHelp, Args: cli.ExactArgs(2),
		Example: "  strake archive restore train@monday s3://backup/cell1\n  strake archive restore train@monday s3://backup/cell1 --as copy",
	}, func(c *cobra.Command, store *archive.Store, args []string) error {
		if (o.K == 0) != (o.M == 0) {
			return cli.Usagef("--k and --m must be given together, e.g. --k 4 --m 2")
		}
		o.Tier = tier.String()
		return a.WithCell(c.Context(), func(ctx context.Context, cell *client.Cell) error {
			r, err := withProgress(a, func(p archive.Progress) (archive.Result, error) {
				o.Progress = p
				return store.Restore(ctx, cell, args[0], o)
			})
			if err != nil {
				return err
			}
			return a.Print(r, func(w io.Writer) {
				if r.Existed {
					fmt.Fprintf(w, "the cell already has %s, with the same data\n", r.Name)
				} else {
					fmt.Fprintf(w, "restored %s: %s of data\n", r.Name, sizeText(r.Content))
				}
				if r.Warning != "" {
					cli.PrintWarnings(w, []string{r.Warning})
				}
			})
		})
	})
	c.Flags().StringVar(&o.As, "as", "", "name in the cell, VOLUME[@SNAPSHOT] or a run (default: the archive's)")
	c.Flags().IntVar(&o.K, "k", 0, "data shards (default: those of the existing volume, or as for volume create)")
	c.Flags().IntVar(&o.M, "m", 0, "parity shards")
	c.Flags().Var(&tier, "tier", "devices to store a new volume on: hot or warm; an existing volume keeps its tier")
	c.Flags().StringVar(&o.Class, "class", "", "class of its writes (default: the volume's)")
	return a.WithMetrics(c)
}

func (a *app) cat() *cobra.Command {
	return withStore(&cobra.Command{
		Use: "cat NAME@TAG s3://BUCKET/PREFIX PATH", Short: "write a file of an archived dataset to standard output", Args: cli.ExactArgs(3),
		Long:    "Download one file of an archived dataset, and only the parts of the index that lead to it. It needs no cell.",
		Example: "  strake archive cat imagenet@v1 s3://cold/datasets train/n01/1.jpg > 1.jpg",
	}, func(c *cobra.Command, store *archive.Store, args []string) error {
		r, err := store.NewReader(c.Context(), args[0])
		if err != nil {
			return err
		}
		d, err := dataset.Open(c.Context(), r, dataset.Options{Name: args[0]})
		if err != nil {
			return err
		}
		err = datasetcmd.Cat(c.Context(), a.App, d, args[1])
		if strings.Contains(errs.HintOf(err), "dataset ls") { // that needs the tag on flash
			return &errs.Error{Kind: errs.KindOf(err), Cause: err, Hint: "check the path; to list the files, stage or restore the tag, then run `strake dataset ls`"}
		}
		return err
	})
}
