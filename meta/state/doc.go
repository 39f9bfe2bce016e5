// Package state is the metadata service's state machine: commands in, state,
// results and events out.
//
// It makes every decision that must be the same on all metadata servers: which session may write a volume and
// in which epoch, where segments are and how they were sealed, and what may be deleted. It does no placement
// (the leader chooses, and the command carries the choice), failure detection or I/O. Apply reads no clock
// and no randomness, and no result depends on map order. Servers that apply the same log therefore reach the
// same state, bit for bit.
//
// # Segment lifecycle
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
// # Lost shards
//
// A shard is lost if its device is dead. MarkLost also marks a shard on a live device as lost, if it was
// incomplete when finalized, or was found corrupt or missing. Finalization and deletion do not wait for lost
// shards. ReplaceShard gives a lost shard a new device and generation, and MarkSound records a repair in
// place. After a restore, AdoptShards records the moves that happened since the backup. A device that was
// marked dead because its server was down too long is revived when the server registers. It keeps every shard
// that was not replaced in the meantime.
//
// # Epoch lifecycle
//
// AcquireLease begins an epoch. If lower epochs left open data segments, Volume.Closed is false. The holder
// then runs recovery and sends CloseEpoch, a single entry with the cut and all missing seals. Roots are
// accepted only after that. The lease ends when the holder releases or abandons it, or when its session ends.
// The next AcquireLease determines what needs recovery. An epoch deliberately outlives its session: a writer
// is excluded only by a higher epoch, never by a timeout alone.
//
// # Packages
//
// This package defines the commands, their encoding and their effects. Below it, internal/catalog has the records,
// their indexes, the queries and the invariants. internal/codec has the snapshot format, and internal/index has the
// sets that indexes are built from. Package table stores the records of features that need no commands of their own.
//
// # Retries
//
// A retry of a command returns the first result. A different command with the same ID is a conflict. Where
// possible, a retry is recognized from what the command recorded: seals, roots, cuts, placements, and the
// command ID in each segment. Of the other commands, the newest MaxRecent are remembered. A refused command
// changes nothing and is not remembered, so its retry is evaluated again.
//
// # Concurrency
//
// State has one writer. A View or Snapshot is an O(1) copy of copy-on-write trees, and any goroutine may read
// it. After a View is taken, the next command must copy the tree paths that it touches, some tens of KiB.
// Take one View per batch of commands, not one per command.
//
// # Design notes
//
//   - A cut applies to all epochs below its own, because one recovery may end several.
//   - A seal has a count and a digest for each shard, because a data shard holds only the
//     stripes that it takes part in and must check its own list.
//   - A snapshot requested at a lower seq than the newest one takes that one's seq. Seq,
//     root and covers then never decrease along a branch, so one tree lookup finds whether
//     any snapshot needs a segment. The extra writes were flushed, which the
//     crash consistency guarantee (P2 in docs/guarantees.md) allows.
//   - A clone takes an ancestor's stripes up to the snapshot's seq, whatever their epoch:
//     the parent's later writers may have higher epochs than the clone's first.
//   - Removing a snapshot only marks it. FreeSegments then releases 1,024 segments per
//     entry, so that Apply never takes long.
//   - Snapshot names belong to a family (a volume and the records that rollbacks made of
//     it), so that volume@name means the same after a rollback.
package state
