// Package node is the client of a file system. It calls the name server for names and attributes, and
// reads and writes the data volumes itself.
//
// Files are named by inode. An error for which POSIX defines an errno is returned as a bare syscall.Errno,
// and every other error is typed. A call waits through outages until its context ends.
//
// ESTALE from a call that names an inode means that another node has removed it, and that the caller should look the
// name up again. It must not reach a program, except from a read of data that was freed while the node had no session.
//
// This package opens and closes a node, runs its heartbeats, and serves names. Its parts do the rest,
// and each imports only those that are listed before it:
//
//	attrs, blockmap, leasetime  attributes, extents, and when a write lease is handed over
//	suspended                   the state for the node's next process
//	tasks, writebuf             background work, and the memory of writes
//	connection                  the session and its calls to the name server
//	volumes, blockio            the data volumes, and the I/O of extents
//	advisory                    the programs' own locks
//	openfile                    open files: their content, commits and write leases
//
// The parts that depend on the session share FS.mu, so that they all see its end at one moment. Nothing
// blocks under that mutex.
package node
