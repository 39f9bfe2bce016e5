package opspb

import (
	"context"

	"google.golang.org/grpc/metadata"
)

const addTenantKey = "strake-add-tenant"

// MayAddTenant returns a context whose calls may name a tenant that the cell lacks. It is for names that nobody has
// typed, such as the tenant of an archive or of a Kubernetes namespace. The cell ignores it for a confined caller.
func MayAddTenant(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, addTenantKey, "1")
}

// AddsTenant reports whether an incoming call was made with MayAddTenant.
func AddsTenant(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, addTenantKey)) > 0
}
