// Command spacemodel checks the leader's core (package govern) and the collectors' cores (package
// collect) against each other. They run unchanged, in a model of the devices, the placement and the
// writers that advances in steps of 100 ms.
//
// A seed makes one history: a cell of even or uneven servers, up to six volumes that are overwritten
// at random, perhaps a quota, and events. Up to m servers at a time die or stall and then return, one
// may be lost and rebuilt, and snapshots are taken and removed. The model checks four guarantees:
//
//   - ample: no write waits for space while all servers are up and half of the cell stores nothing.
//   - fits: no write fails if the live data and the snapshots take at most 85% of the cell.
//   - progress: once all servers are back, no write waits for two minutes. In a cell that is too
//     small, which some seeds make, it must fail instead.
//   - rebuild: in a cell that is large enough, the shards of a lost server are rebuilt.
//
// To run it:
//
//	go run ./e2e/spacemodel -seeds 2000
//	go run ./e2e/spacemodel -seeds 2000 -off failover    disable a rule
//	go run ./e2e/spacemodel -seeds 200 -first 1000000    larger cells, with wide writers
//	go run ./e2e/spacemodel -seeds 20 -first 2000000     the same with 24 volumes
//
// The exit code is 1 if a guarantee is violated, and the history is printed with the fewest events that
// still cause the violation. The rules are listed in rules.go. The cores have no switches: the model
// disables a rule by giving them false inputs, or by ignoring their outputs. The rules overlap: short
// searches that disable only reserve or only victim have found no violation. With width disabled, a few
// writers still keep the other guarantees, because they return their unused space in a shortage. Many such
// writers cause that shortage needlessly.
//
// The leader's metrics are exact, except that it learns late of a failure. A map is one block. Reservations,
// clones, and changes of the leader are left to the simulator.
package main
