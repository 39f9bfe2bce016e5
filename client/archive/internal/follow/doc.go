// Package follow makes the decisions of a standby's job. Given the archives in a store and the contents of a replica,
// it determines what happened to the source, and what to rename, copy, evict and prune. It is pure; package standby
// carries out the decisions. A job that stops after any action leaves a state from which the next plan
// continues.
//
// The source is the volume, file system or training run in the other cell, and a version is one of its
// snapshots, tags or checkpoints. A version is live if the source has neither evicted nor removed it. A step
// is one archive that was copied to the replica, where it becomes a snapshot, a tag or a checkpoint. (The Step
// field of a checkpoint is its training step.)
//
// # Invariants
//
//	F1  A replica copies only archives of its own source.
//	F2  A tag that the source has on flash is copied, the newest first. No other tag is.
//	F3  Before a version is copied, any other version with the same name is renamed.
//	F4  A tag's data leaves the replica only by eviction to an archive that has it. A removal in the source causes
//	    that only if a live version has no room.
//	F5  A run's most recent checkpoint is the source's, in whatever order its checkpoints arrive.
package follow
