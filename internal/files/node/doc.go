// Package node is the client of a file system. It calls the name server for names and attributes, and
// reads and writes the data volumes itself.
//
// Files are named by inode. A refusal that POSIX has a number for is a bare syscall.Errno, and every
// other error is typed. A call waits through outages until its context ends.
//
// ESTALE from a call that names an inode means that another node has removed it, and that the caller should look the
// name up again. It must not reach a program, except from a read of data that was freed while the node had no session.
//
// All handles of an inode share one file, which has the extents as this node sees them. Writes
// collect in its buffer, and go to fresh addresses in the background. Small changes also go into a redo
// log, from which the node writes them again after a trouble (interruption.go). If that is not possible,
// the file returns to its last commit, and each handle that was open for writing fails from then on.
//
// The parts that need no open file's state are below it: volumes, writebuf, blockmap, leasetime and localindex.
//
// # Terms
//
//   - To spill is to give a file's buffer addresses, and to start writing it to a data volume.
//   - A cached page is one that the kernel holds, and that a program may change through a mapping (pages.go).
//   - A delegation lets the node grant a file's advisory locks by itself, until another node asks for one.
//   - A cache is a file system that evicts its oldest files (FS.cache). Config.Cache is the unrelated cache of data on the node.
//
// # Other nodes
//
// Only the node with a file's write lock changes the file. A node that uses write leases asks for that lock at its first change,
// and hands it over on request, after a commit (handover.go). Any other node takes it at the open, and keeps it until the close.
// Advisory locks are the programs' own, and independent of that (advisory.go).
//
// Another process can continue a node's work: see suspend.go and resume.go, and for a crash adopt.go.
//
// # Locking
//
// FS.mu guards the state of the FS and its files, and nothing blocks under it. A file's
// semaphore busy serializes its writes and commits, and is taken first. No call holds both busy and a lockTable's semaphore.
package node
