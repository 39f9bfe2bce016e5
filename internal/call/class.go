package call

import "context"

// This file carries a read's class in its context, down to the resources that all classes share: the
// pages of a handle's extent map, and a volume's rate limit. The read then does not queue behind other
// classes for those resources.

type classKey struct{}

// WithClass returns a context for a read in the named class. An empty name changes nothing.
func WithClass(ctx context.Context, name string) context.Context {
	if name == "" {
		return ctx
	}
	return context.WithValue(ctx, classKey{}, name)
}

// ClassOf returns the name that WithClass has recorded, or "".
func ClassOf(ctx context.Context) string {
	name, _ := ctx.Value(classKey{}).(string)
	return name
}
