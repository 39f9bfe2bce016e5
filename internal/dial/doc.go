// Package dial keeps the gRPC connections of the control plane.
//
// Pool holds one connection per address. Meta follows the metadata leader: it
// tries the cell's addresses, goes where a not-leader answer points, and retries
// what can be repeated until the caller's context ends. All mutations carry a
// command id, so that a repeat after a lost answer is harmless.
//
// # Design notes
//
//   - There is one connection per metadata server and no gRPC balancer: calls must reach
//     the leader, and the last known addresses must outlive etcd.
//   - A call does not start at the server where the previous one timed out. One hung server
//     could otherwise consume several heartbeats in a row and make the whole cell look
//     down.
package dial
