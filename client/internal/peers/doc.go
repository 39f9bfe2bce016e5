// Package peers sends requests to chunk servers and tracks how they answer.
//
// [Peers] owns the data connections: one per server, tenant and class, opened on first
// use, and up to three more for large reads. It follows a server to a new address.
//
// [Health] shares one estimator of lateness (package lateness) among all readers and writers, and holds
// the budget for hedged reads.
//
// # Invariants
//
//   - A submitted call completes exactly once, even if its server is unreachable.
//   - Hedged requests stay within a budget unless their device is suspect, so that they cannot amplify an overload.
//   - Time spent waiting for a class's rate limit never makes a device suspect.
//
// # Locking
//
// Health and the limit tracker each have one mutex. Neither is held during I/O.
package peers
