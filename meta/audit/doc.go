// Package audit records administrative calls and refusals in the replicated state.
//
// The metadata server's interceptor passes every finished call to [Log.Record], so a new service is
// covered without any code of its own. Package rpcpolicy says which calls are administrative.
//
// # Bounds
//
// Entries are kept in ring buffers. Each tenant has its own rings, and so does each role of the callers
// that are not confined to a tenant. An unconfined caller's call that affects a tenant is also copied to a
// ring for that tenant and role. A caller can overwrite only its own rings. Method call.ring chooses among
// them so that routine calls never evict a call that destroys data or changes access. Concurrent calls
// share one Raft entry. A failed call might otherwise cause no Raft write at all, so the entries for failed
// calls are rate-limited, and the next entry counts the ones that were skipped.
//
// # Durability
//
// The reply waits for the entry. If the leader fails in between, the client retries its
// command at the next leader, which records it.
package audit
