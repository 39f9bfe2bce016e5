// Package openfile keeps the content of a node's open files, from a write to its commit. Its errors
// are as in package node.
//
// All handles of an inode share one file, which has the extents as this node sees them. Writes
// collect in its buffer, and go to fresh addresses in the background. Small changes also go into a redo
// log, from which the node writes them again after an interruption (interruption.go). If that is not possible,
// the file returns to its last commit, and each handle that was open for writing fails from then on.
//
// # States
//
// A file is in one of five states, which state.go defines. These events change it:
//
//	from          event                                             to           by
//	clean         a change                                          dirty        touch
//	dirty         a commit                                          clean        noteCommitted
//	dirty         a data volume fails, or space runs out            interrupted  interrupt
//	dirty or      the session ends, a commit's outcome is unknown,  undecided    interrupt,
//	interrupted   or another process takes the redo log over                     restoreChanges
//	dirty         any such failure, with an incomplete redo log     failed       interrupt
//	undecided     the write lock returns without a conflict         interrupted  regain
//	undecided     the unknown commit has succeeded                  clean        reconcile
//	undecided     a conflict, or an author has lost a lock          failed       regain
//	interrupted   the redo log is written again                     dirty        replay
//	interrupted   the last close or an unlock cannot commit         failed       commitOrLose
//	any           a write-back fails, or a writer loses its lock    failed       fail
//	failed        no write is in flight any more                    clean        settle
//
// # Invariants
//
//	O1  A clean file has the size and the blocks of its last commit.
//	O2  The node has the write lock of a dirty file, unless the file was removed.
//	O3  The redo log of an undecided or interrupted file is complete.
//	O4  A node without a session has no write lock.
//	O5  Each failed writer counts as a writer, and each writer as a reference.
//
// # Terms
//
//   - To spill is to give a file's buffer addresses, and to start writing it to a data volume.
//   - A cached page is one that the kernel holds, and that a program may change through a mapping (pages.go).
//   - A delegation lets the node grant a file's advisory locks by itself, until another node asks for one.
//   - A cache is a file system that evicts its oldest files (Config.IsCache). blockio.Cache is the unrelated cache of data on the node.
//
// # Other nodes
//
// Only the node with a file's write lock changes the file. A node that uses write leases asks for that lock at its first change,
// and hands it over on request, after a commit (handover.go). Any other node takes it at the open, and keeps it until the close.
// Advisory locks are the programs' own, and independent of the write lock (locks.go).
//
// Another process can continue a node's work: see suspend.go and resume.go, and for a crash adopt.go.
//
// # Locking
//
// The node's mutex, mu, guards the state of the Table and its files, and nothing blocks under it. A file's
// semaphore busy serializes its writes and commits, and is taken first. No call holds both busy and the semaphore of its advisory locks.
package openfile
