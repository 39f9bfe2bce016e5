// Package audit records administrative calls and refusals in the replicated state.
//
// The metadata server's interceptor passes every finished call to [Log.Record], so a new service is
// covered without any code of its own. A call is administrative unless its name starts with
// Get, List or May, or it belongs to the data path (see describe.go).
//
// # Bounds
//
// Each tenant has one ring of entries for successful calls and one for failed ones, and so has
// each role of the callers that are not confined. Successful joins, renewals and opens for writing
// have rings of their own. What an unconfined caller does to a tenant is repeated in a ring for
// that tenant and role. A caller can overwrite only its own rings.
// Concurrent calls share one Raft entry. A failed call may cost Raft nothing otherwise, so the
// entries for those are rate-limited, and the next entry counts the ones that were skipped.
//
// # Durability
//
// The reply waits for the entry. If the leader fails in between, the client retries its
// command at the next leader, which records it.
package audit
