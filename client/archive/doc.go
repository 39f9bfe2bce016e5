// Package archive copies snapshots, tags and checkpoints to an S3 store and back, and moves tags
// between flash and the store. docs/guides/archives.md is its manual.
//
//	store, err := archive.Open("s3://bucket/prefix", s3.Config{})
//	result, err := store.Create(ctx, cell, "train@monday", archive.CreateOptions{})
//	result, err = store.Restore(ctx, other, "train@monday", archive.RestoreOptions{})
//
// Any call may be interrupted or killed. The same call then continues, and what was complete
// before is intact. Any number of processes may use a store at once.
//
// # Invariants
//
//   - An archive is listed only after all its objects are stored.
//   - A name that was reused refers to the last version that had it. The earlier versions remain, as NAME.ID.
//   - A restore writes to a volume of its own, which gets its name only after its digest matched.
//   - A tag is evicted only after a hold was written to the store, and the held archive was read
//     back and has the tag's digest.
//   - A policy removes only archives that policies created, and notifies the cell of each archive that it removes.
//   - No plaintext is stored beside encrypted archives unless the caller asks for that, or a policy did so before.
//   - A hold is removed only after the cell has promised never to evict the tag under it.
package archive

// For maintainers: package internal/repo describes the protocol by which processes share a store.
