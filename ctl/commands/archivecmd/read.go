package archivecmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"strake/client/archive"
	"strake/client/dataset"
	"strake/ctl/cli"
	"strake/ctl/commands/datasetcmd"
	"strake/internal/errs"
	"strake/internal/layout"
)

func (a *app) list() *cobra.Command {
	return a.withStore(&cobra.Command{
		Use: "ls s3://BUCKET/PREFIX [VOLUME|TENANT/]", Short: "list the archives in a store",
		Args:    func(c *cobra.Command, args []string) error { return cli.ExactArgs(min(max(len(args), 1), 2))(c, args) },
		Long:    "List the archives of all volumes, of one tenant or of one volume, oldest first. It needs no cell.\nIf you act for a tenant, the default is that tenant's archives.\nThe column VOLUME appears if some of their volumes have been renamed or removed.",
		Example: "  strake archive ls s3://backup/cell1\n  strake archive ls s3://backup/cell1 train",
	}, func(c *cobra.Command, store *archive.Store, args []string) error {
		tenant := a.ConfinedTo()
		list, err := store.List(c.Context(), a.scope(args))
		if err != nil {
			return err
		}
		for i := range list {
			list[i].Name = nameFor(tenant, list[i].Name)
			if list[i].RenamedTo != "" {
				list[i].RenamedTo = nameFor(tenant, list[i].RenamedTo)
			}
		}
		return a.Print(map[string]any{"archives": cli.OrEmpty(list)}, func(w io.Writer) { printArchives(w, store, list) })
	})
}

// nameFor returns a name from a result as the caller must type it. tenant is the one that the caller is confined to, or "".
func nameFor(tenant, name string) string {
	if tenant == "" || tenant == layout.DefaultTenant {
		return name
	}
	return qualified(name)
}

func printArchives(w io.Writer, store *archive.Store, list []archive.Info) {
	if len(list) == 0 {
		fmt.Fprintf(w, "no archives; create one: strake archive create VOLUME@SNAPSHOT %s\n", store.URL())
		return
	}
	header := []string{"NAME", "STATE", "KIND", "SIZE", "DATA", "TAKEN (UTC)", "DIGEST", "CELL", "ONLY COPY", "KEY"}
	hasVolumeStatus := slices.ContainsFunc(list, func(info archive.Info) bool { return volumeStatus(info) != "" })
	if hasVolumeStatus {
		header = append(header, "VOLUME")
	}
	var rows [][]string
	var problems []string
	for _, info := range list {
		row := []string{info.Name, info.State}
		if info.State == archive.StateComplete {
			row = append(row, info.Kind, sizeText(info.Size), sizeText(info.Content), info.TakenAt.Format(time.DateTime), fmt.Sprintf("%.12s", cmp.Or(info.Digest, "-")), cmp.Or(info.Cell, "-"))
			onlyCopy := "-"
			if info.Evicted {
				onlyCopy = "maybe" // only the tag's cell knows whether it is still evicted
			}
			row = append(row, onlyCopy, cmp.Or(info.Key, "-"))
			if hasVolumeStatus {
				row = append(row, cmp.Or(volumeStatus(info), "-"))
			}
		}
		if info.Damaged {
			row[1] = "damaged"
		}
		if info.Problem != "" {
			problems = append(problems, info.Problem)
		}
		rows = append(rows, append(row, slices.Repeat([]string{"-"}, len(header)-len(row))...))
	}
	cli.Table(w, header, rows)
	for _, info := range list {
		if info.RestoresAs != "" {
			fmt.Fprintf(w, "%s is the current version of @%s\n", info.Name, info.RestoresAs)
		}
	}
	cli.PrintWarnings(w, problems)
}

// volumeStatus says whether an archive's volume was removed or renamed. It returns "" if it was neither.
func volumeStatus(info archive.Info) string {
	switch {
	case !info.ExpiresAt.IsZero():
		return "removed; expires " + info.ExpiresAt.UTC().Format(time.DateTime)
	case info.Removed:
		return "removed"
	case info.RenamedTo != "":
		return "renamed to " + info.RenamedTo
	}
	return ""
}

func (a *app) cat() *cobra.Command {
	return a.withStore(&cobra.Command{
		Use: "cat NAME@TAG s3://BUCKET/PREFIX PATH", Short: "write a file of an archived dataset to standard output", Args: cli.ExactArgs(3),
		Long:    "Download one file of an archived dataset, and only the parts of the index that lead to it. It needs no cell.",
		Example: "  strake archive cat imagenet@v1 s3://archive/datasets train/n01/1.jpg > 1.jpg",
	}, func(c *cobra.Command, store *archive.Store, args []string) error {
		r, err := store.NewReader(c.Context(), a.FullName(args[0]))
		if err != nil {
			return err
		}
		d, err := dataset.Open(c.Context(), r, dataset.Options{Name: args[0]})
		if err != nil {
			return err
		}
		err = datasetcmd.Cat(c.Context(), a.App, d, args[1])
		if errors.Is(err, dataset.ErrNoEntry) || errors.Is(err, errs.NotAFile) { // These errors' hints assume that the tag is in the cell.
			return &errs.Error{Kind: errs.KindOf(err), Cause: err, Hint: "check the path; to list the files, stage or restore the tag, then run `strake dataset ls`"}
		}
		return err
	})
}
