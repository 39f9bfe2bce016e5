// Package state is the metadata service's state machine: commands in, state,
// results and events out.
//
// This package is frozen and not for users: released names stay, and new code goes under internal.
//
// It owns every decision that must be the same on all metadata servers: who
// may write a volume and under which epoch, where segments lie and how they
// ended, what may be deleted. It does not own placement (the leader chooses and
// the command carries the choice), failure detection, time, or any I/O: Apply
// reads no clock and no randomness, and no map order reaches a result. Every
// state that is reached is reached bit for bit by all servers that apply the
// same log.
//
// # A segment's life
//
//	AllocateSegments   OpenSegments    SealSegments, CloseEpoch,  MarkFinalized
//	                                   AcquireLease (map)
//	 -> allocated ------> open ------------> sealed -------------> finalized
//	        |              |  \                 |                     |
//	        | DropSegments |   \ empty seal     | RecordRoot          | RecordRoot
//	        | AcquireLease |    \               v                     v
//	        +------+-------+-----+---------> dropped            retired, not needed
//	               ReleaseLease                 |                     |
//	                                            +---- MarkDeleted ----+--> gone
//
// # A shard's loss
//
// A shard is lost when its device is dead, or when MarkLost says so of one whose
// device lives: it was incomplete when it was finalized, or found corrupt or
// missing. Finalizing and deleting go on without lost shards. ReplaceShard gives
// a lost shard another place and generation, MarkSound ends its loss in place.
// AdoptShards does what the moves did that a restored cell has forgotten.
// A device that was given up because its server was gone for long is alive again
// when the server registers, with every shard that was not replaced meanwhile.
//
// # An epoch's life
//
// AcquireLease begins it. If lower epochs left open data segments, the epoch
// is not closed: the holder recovers and sends CloseEpoch, one entry that has
// the cut and every missing seal. Only then are roots accepted. It ends with
// ReleaseLease, or with the session, or when its holder abandons it; then the next AcquireLease decides what
// is left to recover. An epoch outlives its session on purpose: time alone
// decides nothing, a writer is out only once a higher epoch began.
//
// # Packages
//
// This package has the commands, their encoding and what they do. Below it,
// internal/catalog has the records, their indexes, the queries and the invariants;
// internal/codec the snapshot format; internal/index the sets that indexes are made of.
// Package table stores the records of features that need no commands of their own,
// and package tenant those of tenants, with the quota rule.
//
// # Repeats
//
// A repeat of a command with the same id gives the first result, an unequal
// one is a conflict. What a command made carries the proof where it can:
// seals, roots, cuts, placements and the command id in each segment. For the
// rest the newest MaxRecent commands are remembered. Refusals are not: a
// refused command changed nothing, and its repeat is tried again.
//
// # Concurrency
//
// State has one writer. A View or Snapshot is a copy in O(1) of copy-on-write
// trees and is read from any goroutine. A View taken between any two commands
// makes the second copy the tree paths that it touches, some tens of KiB: take
// one per batch of commands rather than one per command.
//
// # Design notes
//
//   - A cut applies to all epochs below its own, because one recovery may end several.
//   - A seal has a count and a digest for each shard, because a data shard holds only the
//     stripes that it takes part in and must check its own list.
//   - A snapshot requested at a lower seq than the newest one takes that one's seq. Seq,
//     root and covers then never decrease along a branch, so one tree lookup finds whether
//     any snapshot needs a segment. The extra writes were flushed, which P2 allows.
//   - A clone takes an ancestor's stripes up to the snapshot's seq, whatever their epoch:
//     the parent's later writers may have higher epochs than the clone's first.
//   - Removing a snapshot only marks it. FreeSegments then releases 1,024 segments per
//     entry, so that Apply never takes long.
//   - Snapshot names belong to a family (a volume and the records that rollbacks made of
//     it), so that volume@name means the same after a rollback.
package state
