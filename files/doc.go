// Package files holds what the parts of a file system share: its limits, its identifiers, and what they need of a cell.
// docs/internals/files.md has the design, and proto/filespb the messages. Each part imports only those that are listed
// before it.
//
//	kv         an ordered map in packed, copy-on-write pages
//	journal    stores that map on the index volume
//	locks      the rules of advisory locks
//	lapse      the proof that the locks of an ended session can be reclaimed
//	acl        access control lists, and the rights that they give
//	quota      what users, groups and directories use, and their limits
//	changefeed the inodes that have changed recently
//	namelease  the rules of the leases on names
//	redo       the log of a file's uncommitted changes
//	names      directories, files, sessions and garbage, as rows of the map; it does no I/O
//	server     the name server
//	namecache  the names and attributes that a node may use without a call
//	fsck       the check of an index and its files' blocks
//	node       the client of a file system, which reads and writes the data
//	paths      finds a node's files by path and reads ahead, for programs that have no mount
//	fusemount  what the mounts of file systems and of datasets share
//	mount      shows a node's file system through FUSE
//	filestest  a cell in memory, for the tests of server and node
//
// The file system is built on the client's volumes, but does not import the client. It needs a [Cell], which the client
// provides through a [Link], and the simulator in its own way. The metadata service and the client's internals use only
// this package and filespb.
//
// All but the read-ahead, the mounts and server.Host follow the rules of package task.
//
// # Invariants
//
//	F1  A block of a data volume is written with one content only, and belongs to at most one file.
//	F2  A granted address is unclaimed, in an extent, garbage, or discarded. It only moves on in that order.
//	F3  An extent is committed only after its blocks are flushed.
//	F4  No reply reveals a change of the index before that is flushed.
//	F5  A read of a block that was discarded fails.
//	F6  No clock, inode number or address is handed out twice, even after the index was set back.
//	F7  Only an index that was loaded whole is written, or decides what is discarded.
//	F8  Only the session that has a file's write lock commits the file, and it commits a change only if no other
//	    node has committed the same blocks since.
//	F9  No two advisory locks that programs hold conflict. A node grants a lock only once the index has it, or under a delegation.
//	F10 A program that has lost an exclusive lock with its node's session changes nothing until it has released that lock.
//	F11 A commit changes none of the attributes that the committing node has shown, whatever the clocks say.
//	F12 A change that is in a complete redo log is committed exactly once, unless that would break F8 or
//	    F10, or a close or an unlock has reported its loss.
//	F13 A lock passes to its node's next session only if no conflicting lock was granted in between, and its file was
//	    not changed, renamed or removed. The node knows which locks it has lost before it uses that session.
//	F14 A lack of space fails the write itself, which then changes nothing. An accepted write is committed, if necessary from a margin.
//	F15 While the index has an ACL or a directory's quota, only nodes that honor it are served.
package files
