package call

import (
	"cmp"
	"context"
)

// This file names the program on whose behalf a call is made. A mount puts the caller's ID into the
// context of each request, and the file system records it with the changes that it has accepted.

// Caller identifies a call.
type Caller struct {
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
func (id Caller) Author() uint32 { return cmp.Or(id.Process, id.Thread) }

type callerKey struct{}

// WithCaller returns the context of a call.
func WithCaller(ctx context.Context, id Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, id)
}

// CallerOf returns the Caller that WithCaller has stored in ctx. It reports false for work that no program has requested.
func CallerOf(ctx context.Context) (id Caller, ok bool) {
	id, ok = ctx.Value(callerKey{}).(Caller)
	return id, ok
}
