// Package replica replicates a state machine across the metadata servers, as a shell around hashicorp/raft. It owns a
// member's directory (log, snapshots, marker), its raft connections and its leadership. It knows nothing about the
// meaning of commands (see Machine), about gRPC, or about when a cell forms.
//
// # Invariants
//
//	I1  After the first log operation that fails, hangs or finds corruption, nothing more is acknowledged and the
//	    process is told to exit (see guard).
//	I2  Every entry that is read is identical to the one written at that index and term (see envelope.go).
//	I3  A directory that ever belonged to a member has a marker. The marker is written after the first raft state
//	    and before that state is acknowledged. A member that lost its state takes part again only after it has
//	    been removed and re-added.
//	I4  Every command that Propose acknowledged is in the state of each later leader before its Lead begins. Read
//	    sees everything that was acknowledged before the call.
//	I5  No command is skipped. A command that can't be applied terminates the process.
//
// # The log store
//
// Package logstore implements the log as files of checksummed records, with one sync per batch. The existing stores
// do not fit. raft-wal 0.4.0 does not verify what it reads, never closes its BoltDB file, returns entries that were
// truncated, and can't reopen a file that lost its last entries. raft-boltdb maps its file into memory, and that file
// was found corrupt after power cuts. All I/O goes through vfs, so that power cuts and faults can be tested. The
// whole log is read at each start.
//
//	log/         the log files, and the file meta, which holds their list, the term and the vote
//	snapshots/   INDEX-TERM.snap, the newest two
//	member       the marker, which names the member that owns the directory
//	lock         held while a process uses the directory
//
// # Goroutines
//
// raft runs its own goroutines: the main loop, one for the state machine, one for snapshots, and two for each
// follower. They exit on Shutdown. The listener's owner closes the connections that they read from (see mux).
//
// The replica runs two permanent goroutines. advanceIncarnations updates the marker periodically, and watch follows
// leadership changes. While this server leads, watch owns a goroutine that waits for the barrier and then runs Lead
// and promote. When leadership is lost, watch cancels their context and waits for them before the next term can
// begin, so two calls of Lead never overlap in one process. Read's rounds run on a goroutine that exists only while
// callers are waiting. Each request to raft has a goroutine that waits for the response.
//
// Close first stops watch and the rounds. It then waits for the outstanding responses, because raft drops in-flight
// requests when it stops. Finally it transfers leadership and stops raft. After a failure it does not wait for
// responses. If the disk hangs, it returns after two seconds, because the process is about to exit.
package replica
