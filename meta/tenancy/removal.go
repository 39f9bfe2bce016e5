package tenancy

import (
	"context"
	"slices"
	"time"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/ca"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/meta/state/table"
	"strake/proto/pb"
)

// removals says when a tenant of each name was last removed, in Unix nanoseconds. Certificates,
// events and audit entries from before belong to that tenant, not to a later one.
const removals table.Table[int64] = "tenant-removals"

// sweepRows bounds the rows that one update of a Sweeper changes.
const sweepRows = 256

// Sweeper removes the references to a tenant from table rows. It changes no more rows than the argument
// most allows, and returns how many it changed.
type Sweeper func(tx *consensus.Tx, tenant string, most int) int

// removedAt returns the Unix epoch for a name that was never removed.
func removedAt(view *state.View, name string) time.Time {
	ns, _ := removals.Get(view, name)
	return time.Unix(0, ns)
}

// checkCurrent refuses a tenant that is removed, or that was removed at some time after the certificate was
// first issued.
func checkCurrent(view *state.View, p identity.Peer, name string) error {
	if record, _ := state.Tenants.Get(view, name); record.Removed {
		return state.ErrTenantRemoved("", name)
	}
	if at := removedAt(view, name); p.Leaf() != nil && !p.ActsForAll() && at.UnixNano() != 0 && ca.FirstIssued(p.Leaf()).Before(at) {
		return errs.New(errs.PermissionDenied, "", "the certificate of %s is for an earlier tenant %s, which was removed at %s", p, name, at.UTC().Format(time.RFC3339)).
			WithHint("ask an administrator for a new token, and restart the programs that use the certificate")
	}
	return nil
}

// LogOf returns the tenant whose audit log records a caller's calls. It returns no tenant for the users of a
// removed tenant, because a later tenant of the same name must not learn their names.
func LogOf(ctx context.Context, view *state.View) string {
	if name := Of(ctx); name != "" && checkCurrent(view, network.Caller(ctx).Peer, name) == nil {
		return name
	}
	return ""
}

// CheckHolder refuses a certificate whose tenants were all removed.
func CheckHolder(view *state.View, p identity.Peer) (err error) {
	for _, name := range p.Tenants {
		if err = checkCurrent(view, p, name); err == nil {
			break
		}
	}
	return err
}

// HasTenant is CheckHolder for a certificate that is known only by its tenants, and by when it was first issued, if that is not 0.
func HasTenant(view *state.View, tenants []string, firstIssued time.Time) bool {
	return len(tenants) == 0 || slices.ContainsFunc(tenants, func(name string) bool {
		record, _ := state.Tenants.Get(view, name)
		return !record.Removed && (firstIssued.UnixNano() == 0 || !firstIssued.Before(removedAt(view, name)))
	})
}

// RemoveTenant implements pb.TenantsServer. A retry completes the cleanup.
func (s *Service) RemoveTenant(ctx context.Context, r *pb.RemoveTenantRequest) (*pb.RemoveTenantReply, error) {
	name := r.GetTenant()
	err := s.store.Update(ctx, state.CommandID(r.GetCommand()), func(tx *consensus.Tx) error {
		if name == layout.DefaultTenant {
			return errs.New(errs.InvalidArgument, "", "volume names without a tenant belong to it, so it cannot be removed")
		}
		if !exists(tx.View, name) {
			return errNoTenant(name)
		}
		tx.Also = state.RetireTenant{Tenant: name}
		state.Tenants.Put(tx, name, state.Tenant{Removed: true})
		removals.Put(tx, name, s.store.Runtime.Now().UnixNano())
		pruneShares(tx, name)
		s.cancelTokens(tx, name, sweepRows)
		return nil
	})
	if err == nil {
		err = s.cleanUp(ctx, name, s.cancelTokens, leaveShares)
	}
	return &pb.RemoveTenantReply{}, err
}

// cleanUp runs sweepers and ends the reservations of a tenant, if the tenant is removed.
func (s *Service) cleanUp(ctx context.Context, name string, sweepers ...Sweeper) error {
	for _, sweep := range append(sweepers, endReservation) {
		for changed := 1; changed > 0; {
			err := s.store.Update(ctx, 0, func(tx *consensus.Tx) error {
				changed = 0
				if record, _ := state.Tenants.Get(tx, name); record.Removed {
					changed = sweep(tx, name, sweepRows)
				}
				return nil
			})
			if err != nil && errs.KindOf(err) != errs.NotFound { // a reservation has just expired
				return err
			}
		}
	}
	return nil
}

// backfillRemovalTime is a Sweeper that records a removal time for a tenant that an older release removed without one.
func (s *Service) backfillRemovalTime(tx *consensus.Tx, name string, _ int) int {
	if _, dated := removals.Get(tx, name); dated {
		return 0
	}
	removals.Put(tx, name, s.store.Runtime.Now().UnixNano())
	return 1
}

func endReservation(tx *consensus.Tx, name string, _ int) int {
	for _, r := range tx.Reservations() {
		if r.Tenant == name {
			tx.Also = state.EndReservation{Job: r.Job}
			return 1
		}
	}
	return 0
}

func leaveShares(tx *consensus.Tx, name string, most int) (n int) {
	for key, s := range shares.All(tx, "") {
		i := slices.Index(s.With, name)
		if i < 0 || n == most {
			continue
		}
		n++
		if len(s.With) == 1 {
			shares.Delete(tx, key)
		} else {
			shares.Put(tx, key, share{s.Tag, slices.Delete(s.With, i, i+1)})
		}
	}
	return n
}
