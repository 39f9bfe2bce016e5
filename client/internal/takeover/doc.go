// Package takeover acquires a volume's lease and recovers what earlier writers left
// (docs/internals/architecture.md#recovery): fence the unsealed segments, let package recovery decide
// where the log ends, copy the tail, and close the old epochs in one metadata command. It
// also runs the commands that must wait for a recovery or take a volume from a janitor (a maintenance session).
//
// # Invariants
//
//   - Nothing is decided from a shard that was not fenced first, or from a partial list.
//   - The tail's copy is durable before the epoch is closed, and sealed only afterwards. A
//     copy that failed is sealed as empty, so that no later recovery mistakes it for the valid copy.
//   - A takeover that fails releases the lease, so that it does not block other clients.
//
// # Locking
//
// A [Manager] has no state of its own. A tail copy has one mutex, which is never held across
// a call. The package follows the rules of package task, so the simulation runs it unchanged.
package takeover
