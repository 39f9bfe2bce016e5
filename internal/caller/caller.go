package caller

import (
	"cmp"
	"context"
)

// ID identifies a call.
type ID struct {
	// Thread is 0 if the mount cannot see the calling thread.
	Thread uint32
	// Process is the ID of the thread's process, or 0 if it is not known. It is also the ID of the main thread.
	Process uint32
	// Request is the kernel's number for the call, or 0. It stays the same if another process serves
	// the request again after a crash.
	Request uint64
	// Returned says that the call is over, so its thread may have exited.
	Returned bool
}

// Author returns the thread to record with a change. It prefers the main thread, which lasts as long as the
// process.
func (id ID) Author() uint32 { return cmp.Or(id.Process, id.Thread) }

type key struct{}

// With returns the context of a call.
func With(ctx context.Context, id ID) context.Context { return context.WithValue(ctx, key{}, id) }

// Of returns the ID that With has stored in ctx. It reports false for work that no program has requested.
func Of(ctx context.Context) (id ID, ok bool) {
	id, ok = ctx.Value(key{}).(ID)
	return id, ok
}
