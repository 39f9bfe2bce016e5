// Package oldreaders prevents the compaction of snapshots that clients of earlier releases read.
//
// A session's pins end with the session, which expires after seconds. A current client that comes
// back finds that its snapshot was compacted, and loads the new map. A client that predates compaction
// cannot do that, and would fail permanently. So for a client that does not declare support for compaction,
// the leader records each open snapshot in a table, where it outlives the session.
//
// # The rule
//
// A snapshot is not compacted while such a client has opened it and has not closed it. The record ends when the
// client closes the snapshot or its session, or when the snapshot is removed. A dead client cannot be distinguished
// from a paused one, so its record lapses after [ForgetAfter], or after [RewriteAfter] if an operator's change of
// geometry waits for it.
//
// A record keeps only the snapshot's map. Unlike a pin, it does not retain a removed snapshot or prevent an eviction.
// That matches the earlier releases.
package oldreaders
