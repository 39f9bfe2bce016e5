package state

import (
	"strake/internal/errs"
	"strake/meta/state/internal/catalog"
)

// UpdateTables atomically changes records of package table. A retry is
// recognized by its ID alone, because the leader computes the rest.
type UpdateTables struct {
	ID    CommandID `cbor:"1,keyasint,omitempty" since:"9"`
	Seen  uint64    `cbor:"2,keyasint,omitempty" since:"9"` // View.RowsChanged of the view that the leader read
	Rows  []Row     `cbor:"3,keyasint,omitempty" since:"9"`
	Needs uint32    `cbor:"4,keyasint,omitempty" since:"9"` // the version that the records and Also need
	// Also is an encoded command that is applied first. If it is refused, no row changes.
	Also []byte `cbor:"5,keyasint,omitempty" since:"9"`
}

func (c UpdateTables) since() uint32    { return max(catalog.RowsVersion, c.Needs) }
func (c UpdateTables) request() Command { return UpdateTables{ID: c.ID} }

func (c UpdateTables) check() error {
	if len(c.Rows) > MaxPage || c.Needs > Version {
		return errs.New(errs.TooLarge, "update records", "%d records of version %d, the limits are %d and %d", len(c.Rows), c.Needs, MaxPage, Version)
	}
	for _, row := range c.Rows {
		if err := row.Check(); err != nil {
			return err
		}
	}
	return nil
}

func (c UpdateTables) apply(t *machine, r *Result) error {
	if c.Seen != t.RowsChanged {
		return errs.New(errs.Unavailable, "update records", "they changed after the leader read them").WithHint("retry")
	}
	if len(c.Also) > 0 {
		also, err := Decode(c.Also)
		if err != nil {
			return err
		}
		if err := also.check(); err != nil {
			return err
		}
		if err := also.apply(t, r); err != nil {
			return err
		}
	}
	for _, row := range c.Rows {
		t.PutRow(row)
	}
	t.RowsChanged = t.Applied
	return nil
}

// RetireTenant changes nothing, and is refused while the tenant has volumes, even removed
// ones. The update that removes a tenant carries it in UpdateTables.Also, so that no volume can be created
// concurrently.
type RetireTenant struct {
	Tenant string `cbor:"1,keyasint,omitempty" since:"9"`
}

func (c RetireTenant) since() uint32 { return catalog.RowsVersion }
func (c RetireTenant) check() error  { return nil }

func (c RetireTenant) apply(t *machine, _ *Result) error {
	view := t.View()
	if u := view.Usage(c.Tenant); u.Volumes+u.Removed > 0 {
		return errs.New(errs.Busy, "", "the tenant still has volumes: %d in use, %d removed but not yet purged", u.Volumes, u.Removed).
			WithHint("list them with `strake volume ls --tenant %s [--removed]`, and delete them with `strake volume rm --now` or `strake fs rm --now`", c.Tenant)
	}
	return nil
}
