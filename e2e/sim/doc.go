// Package sim is a deterministic simulation of a whole cell. Clients, chunk servers, the metadata service,
// the network, disks and clocks all run in one event loop, in virtual time. The same seed produces the same
// history, event for event.
//
// It runs this shipped code: chunkd/store on memfs.FS (with Pebble in some seeds, and e2e/sim/disk in the
// others), the janitor's rebuild, the whole metadata server above Raft (meta/server and its controllers, on
// fibers), and the client below its public facade (client/simclient connects it to the simulated network). An
// ordered log stands in for Raft, whose library cannot be seeded, and function calls for sockets.
// e2e/README.md says what that leaves out.
//
// # A seed
//
// A seed has two volumes, seven to nine chunk servers, three metadata states that apply the log with lag,
// three clients with 100 or more operations each, and at least six faults. A fault that finds nothing to
// affect does not count, and the clients keep running until six have taken effect. In some seeds the clients
// take turns on single blocks. In some, an administrator creates snapshots and clones and rolls volumes back.
// In some, writers clean what they overwrite, and janitors clean the volumes that have no writer. In a third
// of the seeds the cell is nearly full, and in some a quota limits the volumes. Some have two tiers of eight
// servers (tiers.go), some change geometries (geometry.go), and some have a second tenant (tenants.go). Then
// the network heals, the servers that are down come back, and the cell must converge. Every decision comes
// from the seed. After each fault, one more process opens or refreshes each volume (reader.go). A range of seeds has zones and racks, which fail as a whole (racks.go).
//
// With Options.Files, three nodes use a file system instead (files.go). Its name server and the nodes are
// the shipped code too, and filework has their workload and checks.
//
// # Packages
//
// Package des is the scheduler and the network, disk the chunk servers' storage, workload the clients'
// operations, and oracle the checkers of P1 to P5 and P8. This package has the servers, the faults, and the checks
// that look at the servers' stores: redundancy.go (a rebuild never lowers redundancy, and terminates),
// garbage.go (overwritten data is collected in a bounded number of rounds), held.go (snapshots retain only
// the data that they refer to), full.go (a write that fits is not refused) and space.go (deleted data is
// gone).
//
// # How to read a failing seed
//
// A failure prints the seed, the violated property, the last events, and the command that replays it, `make
// sim SEED=n`. With -trace, all events are printed. Each event shows its virtual time, what happened, and up
// to four numbers. Read from the end. The checker's message names the volume, epoch and seq. Find the last
// `cut`, `flushed` and `epoch closed` of that volume, and then the fault that precedes them. A seed that has
// failed once stays in found_test.go permanently.
//
// # What makes it deterministic
//
// Events are ordered by time and a tie-breaker from the seed. No result depends on the order of a map. The
// store has goroutines of its own (Pebble's, and the mover of its log), but none of its replies depends on
// their timing. Each call runs to completion within its event. For the files that only calls write to, the
// seed determines what survives a power cut.
package sim
