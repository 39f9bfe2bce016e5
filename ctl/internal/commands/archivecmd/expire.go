package archivecmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"strake/client/archive"
	"strake/ctl/internal/commands/cli"
	"strake/internal/errs"
	"strake/internal/layout"
)

const expireHelp = `Give the archives of removed volumes a date on which they are deleted. Without a date, they stay
for good. The command covers the whole store, one tenant, or the removed volumes of one name. It lists
the archives, and needs --yes. Volumes that are removed later get no date.

A cell deletes the archives within an hour of the date, if one of its policies writes to the store. It
waits while the volume can be undeleted. If the date has passed, the command deletes them itself.`

func (a *app) expire() *cobra.Command {
	on := cli.Moment{Ahead: true}
	var never, yes bool
	c := a.withStore(&cobra.Command{
		Use: "expire s3://BUCKET/PREFIX [VOLUME|TENANT/]", Short: "give the archives of removed volumes a date on which they are deleted", Long: expireHelp,
		Args:    func(c *cobra.Command, args []string) error { return cli.ExactArgs(min(max(len(args), 1), 2))(c, args) },
		Example: "  strake archive expire s3://backup/cell1 --on 3mo --yes\n  strake archive expire s3://backup/cell1 vision/train --never",
	}, func(c *cobra.Command, store *archive.Store, args []string) error {
		if on.IsZero() != never {
			return cli.Usagef("give either --on with a date, or --never")
		} else if doubt := on.Doubt(); doubt != "" {
			return cli.Usagef("--on %s", doubt)
		}
		list, err := archivesOfRemoved(c.Context(), store, a.scope(args))
		if err != nil {
			return err
		}
		if !never && !yes {
			return errs.New(errs.InvalidArgument, "set the expiry in "+store.URL(), "%s would be deleted on %s: %s", layout.CountText(len(list), "archive", "archives"),
				cli.TimeText(on.Time, ""), strings.Join(namesOf(list), ", ")).WithHint("add --yes to set that date")
		}
		if err := store.SetExpiry(c.Context(), list, on.Time); err != nil {
			return err
		}
		due := !never && on.Before(time.Now())
		for i := 0; due && i < len(list); i++ {
			if _, err := store.Remove(c.Context(), list[i].Name, archive.RemoveOptions{WithCell: a.WithCell}); err != nil {
				return err
			}
		}
		return a.printExpiry(expiry{namesOf(list), on.UTC(), due})
	})
	c.Flags().Var(&on, "on", "the date or time, or how long from now, such as 90d, 3mo or 1y")
	c.Flags().BoolVar(&never, "never", false, "take their date away, and keep them")
	c.Flags().BoolVar(&yes, "yes", false, "confirm that the archives will be deleted")
	return c
}

// expiry is the result of `archive expire`.
type expiry struct {
	Archives  []string  `json:"archives"`
	ExpiresAt time.Time `json:"expires_at,omitzero"`
	Removed   bool      `json:"removed"`
}

func (a *app) printExpiry(e expiry) error {
	outcome := "expires on " + cli.TimeText(e.ExpiresAt, "")
	if e.Removed {
		outcome = "is removed"
	} else if e.ExpiresAt.IsZero() {
		outcome = "does not expire"
	}
	return a.Print(e, func(w io.Writer) {
		for _, name := range e.Archives {
			fmt.Fprintln(w, name, outcome)
		}
	})
}

// archivesOfRemoved returns the archives of the removed volumes in a scope of Store.List. A volume's name selects
// the archives under its former names too.
func archivesOfRemoved(ctx context.Context, store *archive.Store, scope string) ([]archive.Info, error) {
	var volume string
	if scope != "" && !strings.HasSuffix(scope, "/") {
		n, err := layout.ParseVolumeName(scope)
		if err != nil || n.Snapshot != "" {
			return nil, cli.Usagef("%q is neither a volume nor TENANT/", scope)
		}
		scope, volume = n.Tenant+"/", n.String()
	}
	list, err := store.List(ctx, scope)
	list = slices.DeleteFunc(list, func(a archive.Info) bool {
		return !a.Removed || volume != "" && a.RenamedTo != volume && !strings.HasPrefix(a.Name, volume+"@")
	})
	if err == nil && len(list) == 0 {
		err = errs.New(errs.NotFound, "set the expiry in "+store.URL(), "it has no archives of such a removed volume").
			WithHint("`strake archive ls` marks those of removed volumes; `strake archive rm` removes any archive")
	}
	return list, err
}

func namesOf(list []archive.Info) (names []string) {
	for _, a := range list {
		names = append(names, a.Name)
	}
	return names
}
