// Package salvage reads what is left of a volume that has lost more shards than its parity
// covers. It separates the blocks that can be read from those that cannot, by halving each
// range that fails.
//
// # Invariants
//
//   - A block is either verified or reported as lost.
//   - Only missing or corrupt shards count as a loss. An unreachable metadata service or an
//     expired context is an error, because an operator who is told of a loss may remove the
//     volume.
//
// A call shares no state with other calls, and takes no lock of its own.
package salvage
