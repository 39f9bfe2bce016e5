package rpcpolicy

import "context"

type refusalKey struct{}

// WithRefusal returns the context of a call that is refused, but whose request is read first, so that the audit log
// can say what the caller tried.
func WithRefusal(ctx context.Context, refusal error) context.Context {
	return context.WithValue(ctx, refusalKey{}, refusal)
}

// Refusal returns the error of WithRefusal, or nil.
func Refusal(ctx context.Context) error {
	refusal, _ := ctx.Value(refusalKey{}).(error)
	return refusal
}
