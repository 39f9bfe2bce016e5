// Package route decides where an agent gets a leaf of a tag, and how long it waits for each source. Package peertree
// defines the trees. The package is pure.
//
// # Invariants
//
//	R1  No agents wait for each other in a cycle, whatever lists they hold: see [MayWait].
//	R2  Without failures, the cell sends one copy, and no agent more than 1.25.
//	R3  An agent waits longer than those upstream, so the children of a failed agent move first and the others stay.
//	R4  If a run of ranks fails, at most the agent after it reads the cell. If no agent can reach another, their
//	    reads of the cell start one after another.
//
// # What the caller must do
//
//   - Fetch the leaves in ascending order, Width at a time. With fewer, an agent with two children halves their rate.
//   - As a server, answer at once, before there are bytes to send. A caller can then tell a dead peer from one that waits.
//   - As a relay, fail the stream of a leaf that turns out wrong, so that the child does not take the relay for a liar.
//   - Skip peers that lied or did not answer, but not one that merely had nothing to send. The last peer of a route may
//     repeat an earlier one.
package route
