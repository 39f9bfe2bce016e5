// Package scale runs the metadata service of a large cell: `make simulate-scale`.
//
// The state machine, placement, the allocator, the reconciler, and the handlers of heartbeats
// and sessions are the shipped code. Chunk servers, clients and the network are models, and time
// is simulated, except in the last phase, which commits through the real Raft log on disk.
//
// The phases are: fill the cell, restart from a snapshot, stand idle, answer single calls, write,
// lose a server, rebalance, drain, and write Raft snapshots under load. e2e/README.md describes
// their loads.
// `make test ALL=1` runs a small cell, and checks only what does not depend on the machine.
package scale
