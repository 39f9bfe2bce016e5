package tenancy

import (
	"context"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/proto/pb"
)

// Of returns the tenant that the caller is confined to: the one that the call names if the
// caller may act for it, else the first in its certificate. It is empty for a caller that is not confined.
func Of(ctx context.Context) string {
	id := identity.FromContext(ctx)
	switch claimed := pb.ClaimedTenant(ctx); {
	case claimed != "" && id.ActsFor(claimed) && checkName(claimed) == nil:
		return claimed
	case id.ActsForAll() || len(id.Tenants) == 0:
		return ""
	}
	return id.Tenants[0]
}

// CheckClaim refuses a call that names a tenant for which the caller may not act.
func CheckClaim(ctx context.Context) error {
	claimed := pb.ClaimedTenant(ctx)
	if claimed == "" || claimed == Of(ctx) {
		return nil
	}
	if err := checkName(claimed); err != nil {
		return err
	}
	return errs.New(errs.PermissionDenied, "", "%s may not act for tenant %s", identity.FromContext(ctx), claimed).
		WithHint("use a certificate that names this tenant")
}

func checkName(tenant string) error {
	return errs.As(layout.CheckName("tenant", tenant), errs.InvalidArgument, "")
}
