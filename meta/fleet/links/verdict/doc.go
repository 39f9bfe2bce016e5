// Package verdict decides which servers have a faulty network link. It is pure: it plans rounds of
// probes, takes their results, and returns the verdicts that changed.
//
// # The rule
//
// A failed probe shows only that one of its two ends is at fault. The majority decides which: it is
// the group of more than half of the chunk servers that all reach each other in a round, directly or
// through others. A server is blamed if all its paths from the majority failed, or all its paths to the
// majority, and there were at least two. Without a majority, no chunk server is blamed.
//
// The same rule is applied again with slow paths counted as failed. That pass exempts a server whose link
// carries so much traffic that it must be busy rather than slow.
//
// Timing cannot distinguish a 1 Gbit/s link from a busy processor. So a chunk server is also slow if its
// port has negotiated a far lower speed than the ports of the majority. Load does not affect the negotiated
// speed.
//
// The leader is also blamed if most of the servers whose heartbeats it gets do not answer its calls.
//
// A path that has failed is probed again in each round. If it keeps failing and neither end is blamed, it is
// blocked. That is only reported, and moves no work.
//
// # Invariants
//
//	I1  A chunk server is blamed only by chunk servers, never by a client or the leader.
//	I2  No single round and no single probe makes a link faulty.
//	I3  A round blames at most a quarter of the chunk servers, or one, for being slow.
package verdict
