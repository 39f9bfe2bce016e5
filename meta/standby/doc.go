// Package standby is the leader's part of standbys. A standby has a pattern and a store. For each volume, file system and run in the
// store that the pattern matches, the cell keeps a replica, which jobs on chunk servers bring up to date in steps. Package archivejobs
// schedules those jobs, and package client/archive/internal/standby has their code.
//
// A step applies one archive from the store. It changes the replica's volume in place, and ends with a
// snapshot. Users see only those snapshots, so a step appears atomically, and all steps of a volume share
// their blocks. A replica's base is the last step that was completed, which may be an older tag than its
// newest step. A replica's row is its record in the replicated state.
//
// # Invariants
//
//	S1  A replica's row is created with its volume. Until the replica is promoted, only a job with a token changes that volume.
//	S2  A job records a step before it changes anything. The volume therefore has the content of the base, except where one of the
//	    unfinished steps differs from the base.
//	S3  A token is valid only in the leader that has issued it, and while its job runs. When it is revoked, no call with it is in progress.
//	S4  A job that has lost its token can change nothing that is kept. For a volume, the next job or the promotion takes the lease.
//	    A file system with an unfinished step gets a new name server, whose secret the job cannot learn.
//	S5  A replica is promoted only when it has the content of its newest step. That step's snapshot cannot be removed until then.
package standby
