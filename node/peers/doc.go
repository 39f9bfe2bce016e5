// Package peers lets node agents prefetch a tag from each other. A [Node] is one agent's end: it fetches the leaves of a tag's
// digest into the node cache, and serves them to other agents over the gRPC service in proto/agent/peerpb. Package peering
// supplies the leaves' hashes, the members and the proofs, and package route the order in which to ask.
//
// An agent has one offer for each tag that it fetches or has. The offer runs the prefetch, and then stays a member for as
// long as the tag is pinned or in demand. Each leaf in flight is a transfer, which passes its bytes on while they arrive.
// Otherwise each level of a tree would add the time of a whole leaf.
//
// # Invariants
//
//	N1  No reader sees a byte of a leaf before the whole leaf matches its hash: see cache.Stage.
//	N2  A caller gets bytes only over mutual TLS, and with a proof that it may read that very tag.
//	N3  Serving reads only the cache and the transfers of the agent's own prefetch. It never reads a tag's data from the cell.
//	N4  An application's read waits for nothing in this package. What is not published is a miss.
//	N5  A stream ends without an error only after its bytes are verified. A peer that ends wrong bytes so has
//	    lied, and one that only relayed them has not.
//	N6  Every wait for a peer is bounded, and the last source of each leaf is the cell.
//
// # Concurrency
//
// Each offer has a goroutine, and each transfer another. Node.Close waits for them. Node.mu guards the set of offers and
// their users, and is taken before an offer's mutex. Neither is held across I/O.
package peers
