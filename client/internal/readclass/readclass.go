// Package readclass carries a read's class in its context, down to the resources that all classes share: the
// pages of a handle's extent map, and a volume's rate limit. The read then does not queue behind other
// classes for those resources.
package readclass

import "context"

type key struct{}

// With returns a context for a read in the named class. An empty name changes nothing.
func With(ctx context.Context, name string) context.Context {
	if name == "" {
		return ctx
	}
	return context.WithValue(ctx, key{}, name)
}

// Of returns the name that With has recorded, or "".
func Of(ctx context.Context) string {
	name, _ := ctx.Value(key{}).(string)
	return name
}
