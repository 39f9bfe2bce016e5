package pb

import (
	"context"

	"google.golang.org/grpc/metadata"
)

// tenantKey is the metadata in which a caller confines itself to one of the tenants that it may act for.
const tenantKey = "strake-tenant"

// AsTenant returns a context whose calls are confined to a tenant. An empty name changes nothing.
func AsTenant(ctx context.Context, tenant string) context.Context {
	if tenant == "" {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, tenantKey, tenant)
}

// ClaimedTenant returns the tenant that an incoming call names. Nothing has checked it yet.
func ClaimedTenant(ctx context.Context) string {
	if list := metadata.ValueFromIncomingContext(ctx, tenantKey); len(list) > 0 {
		return list[0]
	}
	return ""
}
