// Package volume opens and closes volumes. A [Handle] joins the parts of one open volume: its
// map, its reader and, if it holds the lease, its writer and garbage collector. A [Set] holds the state
// that the Handles of one connection share, and tracks which of them are open for writing.
//
// Package client wraps both for applications, and the simulation runs them as they are.
//
// # Invariants
//
//   - A Set has at most one working writer for each volume. The metadata service lets a
//     session take a lease that it already holds, so the Set has to enforce this.
//   - An open or a close that fails releases the lease.
//   - A Handle's parts stop in this order: collector, writer, map.
//
// # Locking
//
// The Set's mutex guards its lists, and is never held across a call. The order is Set, then
// a volume's map. The package follows the rules of package task.
package volume
