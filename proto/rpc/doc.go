// Package rpc holds the gRPC connections of the control plane, and its health service.
// It serves strake's own client and servers; applications use package client.
//
// A [Pool] has one connection per address. [Meta] follows the metadata leader: it tries the
// cell's addresses, follows redirects, and retries until the caller's context ends. Every
// mutation carries a command ID, so a retry after a lost reply is harmless.
//
// # Design notes
//
//   - There is one connection per metadata server and no gRPC balancer: calls must reach
//     the leader, and the last known addresses must outlive etcd.
//   - A handshake outlives the call that began it. After a failover all clients connect at once,
//     and if they abandoned their handshakes, the leader would never finish one.
//   - A call does not start at the server where the previous one timed out. One hung server
//     could otherwise consume several heartbeats in a row and make the whole cell look
//     down.
package rpc
