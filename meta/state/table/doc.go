// Package table keeps typed records in the replicated state, for features whose rules the
// leader can evaluate before it proposes a change: join tokens, signing keys, policies.
//
// A feature declares a [Table] in its own package, reads it from any view of the state, and
// changes it in a [Batch]. The command state.UpdateTables applies a batch atomically, and only if
// no table has changed since the leader read them.
//
// # Records
//
// A record is a struct whose fields are tagged like those of commands: `cbor:"1,keyasint,omitempty"`.
// Table names and field numbers are stored, and never change. A field that is added after a release
// also gets the tag `since:"N"` (see state.Version), so that it is not written before every
// metadata server can read it. The owner of a table limits its number of rows.
//
// The name "old-readers" is reserved, because a stored state may have such rows, which nothing reads.
//
// # Secrets
//
// Keep keys in fields of type [Secret], which do not print. Where a secret only has to be
// recognized, store its hash. The Raft log, snapshots and backups hold all records unencrypted.
package table
