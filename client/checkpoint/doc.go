// Package checkpoint stores the checkpoints of a training run, which many ranks write
// and read in parallel. It uses only the public API of package client.
//
// One rank, the coordinator, calls [Begin] and sends the save's ID to the others. Each
// rank calls [CreateRankVolume], writes its data there and closes the volume. When all
// have succeeded, the coordinator calls [Save.Commit] and then [Prune]. Any number of
// ranks read the result through [Open].
//
// In a buffered save, the ranks write their volumes later, from a local copy. The coordinator
// calls [Save.CommitBuffered] at once, and the last [FinishRank] publishes the checkpoint.
//
// The package remembers only from which runs this process has loaded (see [Begin]). A Save or a
// Checkpoint is for one goroutine.
package checkpoint

// The rest of this file is for maintainers, and is not part of the package's documentation.
//
// # Volumes and snapshots
//
// A save consists of a manifest volume and one volume for each rank that has data:
//
//	ckpt.RUN.sSTEP.NONCE             the manifest volume; its name is the save's ID
//	ckpt.RUN.sSTEP.NONCE@published   a tag that exists while the checkpoint is listed
//	ckpt.RUN.sSTEP.NONCE@manifest    the manifest; every load keeps it open
//	ckpt.RUN.sSTEP.NONCE@buffered    exists while a buffered save may be published
//	ckpt.RUN.sSTEP.NONCE@from.J.P.N  hashes of the [Caller]'s job and process, and its call
//	ckpt.RUN.sSTEP.NONCE@copy.C.R.T  the [Place] of the checkpoint that it is a copy of
//	ckpt.RUN.sSTEP.NONCE@held        the tag for holds, if an earlier release created @published as a plain snapshot
//	ckpt.RUN.sSTEP.NONCE.rN@data     the data of rank N
//
// # Invariants
//
//   - The coordinator holds the manifest volume's lease from Begin until after Commit has
//     published it. A save that loses that lease before it is published or buffered is dead and
//     stays dead.
//   - Publishing a buffered save creates @published and then checks that @buffered exists. A
//     removal removes @buffered first, so it never frees the data of a save that stays published.
//   - Commit creates @published atomically, after all other snapshots.
//   - A load opens @manifest and then checks that @published exists. A removal removes
//     @published and then checks that no load has @manifest open. At least one of them
//     sees the other, so a load that has started never loses its data.
//   - [Hold] places its hold and then checks that no later save of the step is published. A save
//     publishes itself and then checks that the step is not held. At least one of them backs out.
//   - Removing another job's checkpoint is a soft delete: @published stays, and the manifest volume
//     is removed but not yet purged. The rank volumes are not purged while the manifest volume can be
//     undeleted. A load that starts between the check for loads and that removal fails with ErrNotFound.
//   - A removal that is interrupted leaves a dead save, which the next removal frees.
