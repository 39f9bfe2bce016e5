// Package sim is the whole cell under one seed: clients, chunk servers, the
// metadata service, the network, disks and clocks in one loop and in virtual
// time. The same seed gives the same history, event for event.
//
// The shipped code in it: chunkd/store on memfs.FS (with Pebble in some seeds, and
// e2e/sim/ordered in the others), the janitor's rebuild, the whole metadata server above
// Raft (meta/server and its controllers, on fibers), and the client below its public
// facade (client/simclient connects it to the simulated network).
// An ordered log stands in for Raft, whose library cannot be seeded, and function calls for
// sockets. e2e/README.md says what that leaves out.
//
// # A seed
//
// Two volumes, seven to nine chunk servers, three metadata states that apply the
// log with lag, three clients with 100 operations and more each, and at least
// six faults. One that finds nothing to harm does not count: the clients' time ends
// only when six have happened.
// In some seeds the clients take turns on single blocks,
// in some an administrator makes snapshots, clones and rollbacks, in some
// writers clean what they overwrite, and janitors what nobody writes. In a third of the
// seeds the cell is nearly full, and in some a quota limits the volumes. Some have two tiers of
// eight servers (tiers.go), some change geometries (geometry.go), and some have a second tenant (tenants.go).
// Then the network heals, what is down comes back, and the cell must
// converge. Every decision comes from the seed.
//
// With Options.Files, three nodes use a file system instead (files.go). Its name server and the nodes are
// the shipped code too, and internal/filework has their workload and checks.
//
// # Packages
//
// Package des is the scheduler and the network, disk the chunk servers' storage, workload
// the clients' operations, and oracle the checkers of P1 to P5. This package has the servers,
// the faults, and the checks that look at the servers' stores: redundancy.go (a rebuild never
// lowers it, and ends), garbage.go (overwritten data is collected in a bounded number of
// rounds), held.go (snapshots keep only what they refer to), full.go (a write that fits is not
// refused) and space.go (deleted data is gone).
//
// # How to read a failing seed
//
// The failure prints the seed, the property that broke, the last events, and the
// line that replays it, `make sim SEED=n`; with -trace all events are printed.
// An event is its virtual time, what happened, and up to four numbers. Read it
// from the end: the checker's complaint names volume, epoch and seq; look for the
// last `cut`, `flushed` and `epoch closed` of that volume, then for the fault
// that stands before them. A seed that failed once stands in found_test.go for
// ever.
//
// # What makes it deterministic
//
// Events are ordered by time and a tie-breaker from the seed. No result depends
// on the order of a map. The store has goroutines of its own (Pebble's, and the
// mover of its log): no answer of it depends on their pace, each call runs to its
// end at its event, and what a power cut leaves is drawn from the seed for the
// files that only calls write to.
package sim
