package tenancy

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/internal/version"
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/proto/pb"
)

// A misspelled tenant would have no quotas, and a later tenant of that name would inherit its volumes, users and
// shares. In a cell with TLS, a request may therefore name only tenants that exist. Without TLS, any client can act as
// any tenant, so there is nothing to protect.

func hasCertificate(ctx context.Context) bool { return network.Caller(ctx).Peer.Leaf() != nil }

// isUnknown reports whether a name is valid, and neither is nor was a tenant's. The handlers refuse the other bad names.
func isUnknown(view *state.View, name string) bool {
	_, recorded := state.Tenants.Get(view, name)
	return checkName(name) == nil && !recorded && !exists(view, name)
}

func errUnknown(name string) error {
	return errs.New(errs.NotFound, "", "there is no tenant %s", name).
		WithHint("check the name with `strake tenant ls`; an administrator creates a tenant with `strake tenant create %s`", name)
}

// CheckKnown refuses the names of tenants that the cell has never had.
func CheckKnown(view *state.View, names []string) error {
	for _, name := range names {
		if isUnknown(view, name) {
			return errUnknown(name)
		}
	}
	return nil
}

// RefuseUnknown wraps a handler, and refuses a request that would give something to a tenant that does not exist.
// Until the cell is finalized, it admits such requests, because the existing tenants may not be recorded yet.
func RefuseUnknown(store *consensus.Store, handle grpc.UnaryHandler) grpc.UnaryHandler {
	return func(ctx context.Context, request any) (any, error) {
		name := receiverOf(request)
		if name == "" || !hasCertificate(ctx) {
			return handle(ctx, request)
		}
		view, err := store.Read(ctx)
		if err != nil {
			return nil, err
		}
		if version.Level(view.Version()) < version.SafeDefaults || !isUnknown(view, name) {
			return handle(ctx, request)
		}
		// A chunk server creates the volumes of a standby, whose tenants are those of another cell.
		if identity.FromContext(ctx).Role != identity.Chunk && (Of(ctx) != "" || !pb.AddsTenant(ctx)) {
			return nil, errUnknown(name)
		}
		if err := forgetShares(ctx, store, name); err != nil {
			return nil, err
		}
		return handle(ctx, request)
	}
}

// receiverOf returns the tenant for which a request creates something, or "". For a pattern with
// wildcards in its tenant, the result is no valid name.
func receiverOf(request any) string {
	switch r := request.(type) {
	case *pb.CreateVolumeRequest:
		return r.GetTenant()
	case *pb.CloneVolumeRequest:
		return r.GetToTenant()
	case *pb.SetPolicyRequest:
		if policy := r.GetPolicy(); policy.GetCheckpoints() || layout.IsPattern(policy.GetVolume()) {
			return policy.GetTenant()
		}
	}
	return ""
}

// forgetShares ends the shares with a name that is about to become a tenant's. A confined caller can share a tag with
// any name, because a refusal would reveal which tenants exist, so such a share may be a mistake.
func forgetShares(ctx context.Context, store *consensus.Store, name string) error {
	for changed := 1; changed > 0; {
		err := store.Update(ctx, 0, func(tx *consensus.Tx) error {
			changed = 0
			if isUnknown(tx.View, name) {
				changed = leaveShares(tx, name, sweepRows)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// RecordExisting gives a record without quotas to each tenant that exists only through its volumes, and to the named
// ones. Such a tenant then remains when it has no volume.
func RecordExisting(ctx context.Context, store *consensus.Store, named []string) error {
	for name := range store.View().Usages() {
		named = append(named, name)
	}
	for batch := range slices.Chunk(slices.Compact(slices.Sorted(slices.Values(named))), sweepRows) {
		err := store.Update(ctx, 0, func(tx *consensus.Tx) error {
			for _, name := range batch {
				if _, recorded := state.Tenants.Get(tx, name); !recorded && name != layout.DefaultTenant && checkName(name) == nil {
					state.Tenants.Put(tx, name, state.Tenant{})
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
