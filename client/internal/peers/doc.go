// Package peers sends requests to chunk servers and tracks how they answer.
//
// [Peers] owns the data connections: one per server, tenant and class, opened on first
// use, and up to three more for large reads. It follows a server to a new address.
//
// [Health] tracks each server's read latency,
// and decides when a request is late, whether a reader may hedge it, and which servers
// reads should avoid. A suspect server is probed until it answers normally again.
//
// # Invariants
//
//   - A submitted call completes exactly once, even if its server is unreachable.
//   - Hedged requests stay within a budget and stop while the servers are busy, so that
//     they cannot amplify an overload.
//   - Time spent waiting for a class's rate limit never makes a server suspect.
//   - Nor does time on a link that is as fast as the others; see links.go.
//
// # Locking
//
// Health, Queues, Links and the limit tracker each have one mutex. None is held during I/O.
package peers
