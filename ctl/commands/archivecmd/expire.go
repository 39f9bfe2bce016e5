package archivecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/client/archive"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
)

const expireHelp = `Give the archives of removed volumes a date on which they are deleted. Without a date, they stay
for good. The command covers the whole store, one tenant, or the removed volumes of one name. It lists
the archives, and needs --yes. Volumes that are removed later get no date.

A cell deletes the archives within an hour of the date, if one of its policies writes to the store. It
waits while the volume can be undeleted. If the date has passed, the command deletes them itself.

The command first asks the cell which volumes are removed, and never deletes the archives of one that
exists or can be undeleted. If it cannot ask the archives' cell, it says so, and deletes only with --force.`

func (a *app) expire() *cobra.Command {
	on := cli.Moment{Ahead: true}
	var never bool
	var o expiring
	c := a.withStore(&cobra.Command{
		Use: "expire s3://BUCKET/PREFIX [VOLUME|TENANT/]", Short: "give the archives of removed volumes a date on which they are deleted", Long: expireHelp,
		Args:    func(c *cobra.Command, args []string) error { return cli.ExactArgs(min(max(len(args), 1), 2))(c, args) },
		Example: "  strake archive expire s3://backup/cell1 --on 3mo --yes\n  strake archive expire s3://backup/cell1 vision/train --never",
	}, func(c *cobra.Command, store *archive.Store, args []string) error {
		if on.IsZero() != never {
			return cli.Usagef("give either --on with a date, or --never")
		} else if warning := on.Doubt(); warning != "" {
			return cli.Usagef("--on %s", warning)
		}
		o.store, o.scope, o.on = store, a.scope(args), on.Time
		if never {
			return a.clearExpiry(c.Context(), o)
		}
		return a.withCellIfAny(c.Context(), func(cell *client.Cell, dialErr error) error {
			o.cell, o.dialErr = cell, dialErr
			return a.runExpiry(c.Context(), o)
		})
	})
	c.Flags().Var(&on, "on", "the date or time, or how long from now, such as 90d, 3mo or 1y")
	c.Flags().BoolVar(&never, "never", false, "take their date away, and keep them")
	c.Flags().BoolVar(&o.yes, "yes", false, "confirm that the archives will be deleted")
	c.Flags().BoolVar(&o.force, "force", false, "delete although the archives' cell cannot confirm that their volumes are gone")
	return c
}

// expiring is a run of `archive expire`.
type expiring struct {
	store      *archive.Store
	scope      string
	on         time.Time
	yes, force bool
	cell       *client.Cell // nil if the cell did not answer
	dialErr    error        // why the cell did not answer
}

// expiryPlan is what a run does once it is confirmed.
type expiryPlan struct {
	due      bool
	archives []archive.Info
	waiting  []archive.Info // archives that have expired, but whose volumes can be undeleted
	warning  string         // names the archives whose volumes the cell has not confirmed as removed
}

// canAsk reports whether the cell can confirm that an archive's volume is removed.
func (o expiring) canAsk(a archive.Info) bool {
	return o.cell != nil && a.Cell == o.cell.ID() && (o.cell.Tenant() == "" || strings.HasPrefix(qualified(a.Name), o.cell.Tenant()+"/"))
}

// plan updates the store's record of which volumes are removed, if it can ask the cell, and then selects
// the archives.
func (o expiring) plan(ctx context.Context) (p expiryPlan, _ error) {
	list, err := archivesIn(ctx, o.store, o.scope)
	if i := slices.IndexFunc(list, o.canAsk); err == nil && i >= 0 {
		tenant, _, _ := strings.Cut(qualified(list[i].Name), "/")
		err = o.store.RecordVolumes(ctx, o.cell, tenant)
	}
	if err == nil {
		p.archives, err = archivesOfRemoved(ctx, o.store, o.scope)
	}
	if err != nil {
		return p, err
	}
	if unchecked := slices.DeleteFunc(slices.Clone(p.archives), o.canAsk); len(unchecked) > 0 {
		why := "they are of another cell or tenant"
		if o.dialErr != nil {
			why = o.dialErr.Error()
		}
		p.warning = "the store's marks for " + namesText(unchecked) + " may be out of date, so their volumes may still exist; their cell was not asked: " + why
	}
	p.due = o.on.Before(time.Now())
	if p.due && o.cell != nil {
		p.waiting, err = o.store.Recoverable(ctx, o.cell, slices.DeleteFunc(slices.Clone(p.archives), func(a archive.Info) bool { return !o.canAsk(a) }))
		p.archives = slices.DeleteFunc(p.archives, func(a archive.Info) bool { return slices.Contains(p.waiting, a) })
	}
	return p, err
}

// preview returns an error that says what the plan would do, unless the flags confirm it.
func (o expiring) preview(p expiryPlan) error {
	needsForce := p.due && p.warning != ""
	if o.yes && (o.force || !needsForce) {
		return nil
	}
	when, hint := "on "+cli.TimeText(o.on, ""), "add --yes to set that date"
	if p.due {
		when, hint = "now", "add --yes to confirm that"
	}
	var parts []string
	if len(p.archives) > 0 {
		parts = append(parts, layout.CountText(len(p.archives), "archive", "archives")+" would be deleted "+when+": "+namesText(p.archives))
	}
	if len(p.waiting) > 0 {
		parts = append(parts, namesText(p.waiting)+" would get the date, but stay while the volume can be undeleted")
	}
	if p.warning != "" {
		parts = append(parts, p.warning)
	}
	if needsForce {
		hint = "name their cell with --cell; if it no longer exists, add --yes and --force"
	}
	return errs.New(errs.InvalidArgument, "set the expiry in "+o.store.URL(), "%s", strings.Join(parts, "; ")).WithHint("%s", hint)
}

func (a *app) runExpiry(ctx context.Context, o expiring) error {
	p, err := o.plan(ctx)
	if err == nil {
		err = o.preview(p)
	}
	if err != nil {
		return err
	}
	if p.warning != "" {
		a.NewNotes().Add(p.warning)
	}
	dated := p.archives
	if p.due { // delete first, so that no expiry date is set if a deletion fails
		if err := a.deleteDue(ctx, o, p.archives); err != nil {
			return err
		}
		dated = p.waiting
	}
	if err := o.store.SetExpiry(ctx, dated, o.on); err != nil {
		return &errs.Error{Kind: errs.KindOf(err), Message: "some of the archives may have the date", Cause: err,
			Hint: "`strake archive ls` shows which; run the command again, or take the date away with --never"}
	}
	return a.printExpiry(expiry{namesOf(p.archives), o.on.UTC(), p.due && len(p.archives) > 0, namesOf(p.waiting)})
}

// deleteDue stops at the first failure, and its error then lists the archives that were already deleted.
func (a *app) deleteDue(ctx context.Context, o expiring, list []archive.Info) error {
	options := archive.RemoveOptions{}
	if o.cell != nil {
		options = archive.InCell(o.cell)
	}
	for deleted, one := range list {
		_, gone, err := removeArchive(ctx, o.store, qualified(one.Name), options)
		if gone {
			deleted++
			a.recordRemoval(ctx, o.cell, o.dialErr, one, "its volume was removed, and `strake archive expire` has deleted it")
		}
		if err != nil {
			return errs.Wrap(err, "deleted %s, and no date was set", cmp.Or(namesText(list[:deleted]), "nothing"))
		}
	}
	return nil
}

func (a *app) clearExpiry(ctx context.Context, o expiring) error {
	list, err := archivesOfRemoved(ctx, o.store, o.scope)
	if err == nil {
		err = o.store.SetExpiry(ctx, list, time.Time{})
	}
	if err != nil {
		return err
	}
	return a.printExpiry(expiry{Archives: namesOf(list)})
}

// expiry is the result of `archive expire`.
type expiry struct {
	Archives  []string  `json:"archives"`
	ExpiresAt time.Time `json:"expires_at,omitzero"`
	Removed   bool      `json:"removed"`
	// Waiting lists the archives that have expired but are kept, because their volumes can still be undeleted.
	Waiting []string `json:"waiting,omitempty"`
}

func (a *app) printExpiry(e expiry) error {
	outcome := "expires on " + cli.TimeText(e.ExpiresAt, "")
	if e.Removed {
		outcome = "is removed"
	} else if e.ExpiresAt.IsZero() {
		outcome = "does not expire"
	}
	e.Archives = cli.OrEmpty(e.Archives)
	return a.Print(e, func(w io.Writer) {
		for _, name := range e.Archives {
			fmt.Fprintln(w, name, outcome)
		}
		for _, name := range e.Waiting {
			fmt.Fprintln(w, name, "stays while its volume can be undeleted, and expires after that")
		}
	})
}

// archivesIn returns the archives in a scope of Store.List. A volume's name selects the archives under its former names too.
func archivesIn(ctx context.Context, store *archive.Store, scope string) ([]archive.Info, error) {
	var volume string
	if scope != "" && !strings.HasSuffix(scope, "/") {
		n, err := layout.ParseVolumeName(scope)
		if err != nil || n.Snapshot != "" {
			return nil, cli.Usagef("%q is neither a volume nor TENANT/", scope)
		}
		scope, volume = n.Tenant+"/", n.String()
	}
	list, err := store.List(ctx, scope)
	return slices.DeleteFunc(list, func(a archive.Info) bool {
		return volume != "" && a.RenamedTo != volume && !strings.HasPrefix(a.Name, volume+"@")
	}), err
}

// archivesOfRemoved is archivesIn for the volumes that the store marks as removed.
func archivesOfRemoved(ctx context.Context, store *archive.Store, scope string) ([]archive.Info, error) {
	list, err := archivesIn(ctx, store, scope)
	list = slices.DeleteFunc(list, func(a archive.Info) bool { return !a.Removed })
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

func namesText(list []archive.Info) string { return strings.Join(namesOf(list), ", ") }
