package pb

import (
	"context"

	"google.golang.org/grpc/metadata"
)

// These keys of a call's metadata mark values that a program has taken from elsewhere, and that no user has chosen.
const (
	addTenantKey         = "strake-add-tenant"
	inheritedGeometryKey = "strake-inherited-geometry"
)

// MayAddTenant returns a context whose calls may name a tenant that the cell lacks. It is for names that nobody has
// typed, such as the tenant of an archive or of a Kubernetes namespace. The cell ignores it for a confined caller.
func MayAddTenant(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, addTenantKey, "1")
}

// AddsTenant reports whether an incoming call was made with MayAddTenant.
func AddsTenant(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, addTenantKey)) > 0
}

// WithInheritedGeometry returns a context for creating a volume with a geometry that was chosen for another cell.
// The cell refuses that geometry if it would not survive the loss of a host there, although the default would.
func WithInheritedGeometry(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, inheritedGeometryKey, "1")
}

// InheritsGeometry reports whether an incoming call was made with WithInheritedGeometry.
func InheritsGeometry(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, inheritedGeometryKey)) > 0
}
