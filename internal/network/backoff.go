package network

import "context"

type lastResortKey struct{}

// LastResort marks requests that no other server can answer. A connection pool then dials a server that
// refused recently, without waiting for the end of its backoff, because the server may have restarted.
func LastResort(ctx context.Context) context.Context {
	return context.WithValue(ctx, lastResortKey{}, true)
}

// IsLastResort reports whether ctx comes from LastResort.
func IsLastResort(ctx context.Context) bool { return ctx.Value(lastResortKey{}) != nil }
