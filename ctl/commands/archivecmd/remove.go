package archivecmd

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/client/archive"
	"strake/ctl/cli"
	"strake/internal/errs"
)

const removeHelp = `Remove an archive, complete or not, and delete the objects that no other archive needs. Other
archives stay intact, also those that are being created.

If a tag was evicted to the archive, the command asks the tag's cell, and refuses while the tag
needs it. Otherwise it needs no cell. If the archive's cell answers, it gets an event
that names the archive.

If a tag's name was used again, name the version as "strake archive ls" does, with its ID.

If your tenant is not "default", write TENANT/NAME@SNAPSHOT or give --tenant.`

func (a *app) remove() *cobra.Command {
	var o archive.RemoveOptions
	var yes bool
	c := a.withStore(&cobra.Command{
		Use: "rm NAME@SNAPSHOT s3://BUCKET/PREFIX", Short: "remove an archive", Long: removeHelp, Args: cli.ExactArgs(2),
		Example: "  strake archive rm train@monday s3://backup/cell1 --yes",
	}, func(c *cobra.Command, store *archive.Store, args []string) error {
		name := a.FullName(args[0])
		// Earlier releases resolved a name without a tenant in the default tenant, and scripts may rely on
		// that.
		if name != args[0] && name != qualified(args[0]) && !a.TenantFlagGiven() {
			return errs.New(errs.InvalidArgument, "remove archive "+args[0], "the name may mean %s or %s", name, qualified(args[0])).
				WithHint("write TENANT/NAME@SNAPSHOT, or give --tenant")
		}
		if !yes {
			return refuseRemoval(c.Context(), store, name)
		}
		o.WithCell = a.WithCell
		listed, _ := store.List(c.Context(), name) // only needed to find the archive's cell; the removal reports any error
		r, gone, err := removeArchive(c.Context(), store, name, o)
		if gone {
			_ = a.withCellIfAny(context.WithoutCancel(c.Context()), func(cell *client.Cell, dialErr error) error {
				a.recordRemoval(c.Context(), cell, dialErr, append(listed, archive.Info{Name: name})[0], "it was removed with `strake archive rm`")
				return nil
			})
		}
		if err != nil {
			return err
		}
		return a.Print(r, func(w io.Writer) {
			fmt.Fprintf(w, "removed %s; freed %s that no other archive shares\n", name, sizeText(r.Freed))
		})
	})
	c.Flags().BoolVar(&yes, "yes", false, "confirm the removal")
	c.Flags().BoolVar(&o.Force, "force", false, "do not ask whether a tag needs it: for a cell that no longer exists. An evicted tag's data is lost")
	return c
}

// refuseRemoval returns an error that says what the removal would lose.
func refuseRemoval(ctx context.Context, store *archive.Store, name string) error {
	op := "remove archive " + name
	if !strings.Contains(name, "@") {
		return cli.Usagef("name an archive as VOLUME@SNAPSHOT")
	}
	list, err := store.List(ctx, name)
	if err != nil {
		return err
	} else if len(list) == 0 {
		return errs.New(errs.NotFound, op, "%s has no such archive", store.URL()).WithHint("list the archives with `strake archive ls %s`", store.URL())
	}
	if len(list) > 1 {
		return errs.New(errs.Conflict, op, "the name was used for two versions").
			WithHint("write %s for the earlier one, or %s for the one that a restore reads, and add --yes", list[0].Name, list[1].Name)
	}
	refusal := errs.New(errs.InvalidArgument, op, "this %s archive with %s of data would be lost", list[0].State, sizeText(list[0].Content))
	if list[0].Evicted {
		refusal.Message += "; a tag was evicted to it, so it may be the only copy"
	}
	return refusal.WithHint("add --yes to remove it")
}
