// Package access decides whether a chunk server serves a request: it verifies block tokens
// and checks requests against them. It does not authenticate connections; its caller supplies
// the identity of the [Peer].
//
// # Invariants
//
//   - A token is verified once for each connection, and only for the peer that it names.
//   - A handle has a meaning only on the connection that got it.
//   - A request that passes is accounted to its token's tenant, in a class that the token allows.
//   - Under a token with a limit, no byte and no header of a later stripe is served, even
//     while the volume's writer appends to the same shard.
//   - The server's wall clock does not decide when a token expires. Expiry uses the metadata leader's
//     last reported time, advanced by the local monotonic clock.
package access
