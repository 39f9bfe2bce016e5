// Package filestress runs random file operations from several processes on each of several mounts, and checks
// their history against the guarantees in docs/reference/files.md. It uses system calls only, so it also runs on a local
// directory, which checks the checker.
//
// A run is a series of rounds. Each round runs all scenes (test scenarios), each in a fresh directory. The
// seed fixes each process's choices, but not the order in which the processes run. In every scene, a call
// may fail only as it could on a local disk.
//
// # The mixed scenes
//
// The processes open, read, write, map, truncate, link, rename and remove a few files (mixed.go). In the first scene one
// node writes under each name, in the second all do, and in the third most descriptors also take a flock.
//
//   - Names: opens, stats, links, renames and removals are linearizable.
//   - Content: no read, mapped page or size is older than a change that it must see. It must see the changes
//     of its own node, and those that another node had closed, synced, linked or renamed before the file was opened.
//     Under a lock, it must also see what earlier holders wrote. Writes and truncations take effect in real-time order.
//     For other nodes, a store into a mapping takes effect at any time until its sync or close.
//   - Appends: two appends get the same place only if a truncation can have come between them. Once another node has
//     changed the file, the position after an append proves nothing, and the other nodes' reads must only agree on its place.
//
// # The other scenes
//
//   - log: appends from all nodes arrive whole, once and in real-time order. A read finds only the bytes that the log has
//     there in the end, and it does not end before a record that it must see. A read through the page
//     cache may find its own node's record where the kernel has put it, and zeros for a record that it need not see.
//   - pages: each process changes its own bytes of shared pages, through a mapping or by writes, and none is ever undone.
//   - counters: a holder of a lock reads the count and the size that the last holder left, whichever way each of them
//     accesses the file.
//   - locks: the calls of flock and fcntl are linearizable. A refusal is excused while a conflicting call waits, and during a
//     stall that can have delayed the release of a conflicting lock or made another node unresponsive.
//   - saves: nodes that each save one small file leave one whole version, unless a save takes two seconds.
//   - trouble: one mount is killed, or paused for up to 40 s, while all nodes write lines. A job's own log never fails. Other
//     descriptors fail only with an expired session. Each line written through a descriptor that has not failed arrives exactly once.
//   - releases: directories change so rarely that the nodes cache them, and mounts are paused for about a lease. No listing,
//     stat, open or missing name is older than a change that had returned.
//
// # Excuses
//
// An excuse is a documented deviation from the behavior of a local disk. A checker accepts a deviation only
// if the manual lists it. totals.go names the excuses, and a run counts how often it has needed each.
package filestress
