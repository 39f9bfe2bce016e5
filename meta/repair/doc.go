// Package repair keeps the shards on chunk servers in line with the replicated state.
//
//   - [Planner] asks package reconcile what to do next.
//   - [Shards] finalizes and deletes segments, and marks reported shards lost. [Reports]
//     remembers the bad shards that cannot be marked yet.
//   - [Rebuilder] rebuilds and moves shards, in the order that [Rebuild] defines. [Meter]
//     measures its progress.
//   - [Orphans] tells chunk servers which of their shards may be removed, and adopts the
//     strays of a restored cell.
//
// Each piece of soft state has its own mutex, which is never held during a call.
//
// # Design notes
//
//   - A rebuild or move is canceled and reissued when its segment becomes urgent or its
//     target goes down. The running task would keep its old sources and its long timeout.
//   - Deleting a segment does not wait for a server that has been down for 30 s. Otherwise one such
//     server would keep a full cell of k+m servers full; it removes its orphans when it
//     returns.
//   - A server may hold only one shard of a segment. So after a restore, strays that block each other
//     are adopted in one command. A stray replaces a lost shard on its server only if the segment then has k
//     healthy shards, because a shard marked lost may still have good blocks.
package repair
