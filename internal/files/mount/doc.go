// Package mount shows a node.FS through FUSE.
//
// The kernel is a cache between the programs and the node, and not a passive one: it seeks, appends and ends
// reads by the size that it holds, and it does not apply every reply. So its behavior is part of the protocol.
// The rules below rely on nothing newer than Linux 5.8.
//
// # What the kernel does
//
//	K1  It holds an inode's attributes, for the time that the reply gave, and its pages. When that time is over, it
//	    asks again before an open, a stat, a read or a seek to the end. It never asks before a write or a page fault.
//	K2  The thread that sent a request applies the reply, after any delay. The kernel discards the attributes
//	    in a reply if it has touched the inode since it sent the request: by another reply, by a write, or on an
//	    invalidation from the mount. So an old reply that is applied late makes it discard a newer one. It always
//	    applies the replies to CREATE and SETATTR.
//	K3  It drops a file's pages when it sees another size or time, and after an open that does not keep them. It
//	    does so after the reply, while other threads go on.
//	K4  It sends the pieces of a write in order, except for an asynchronous direct write. It writes mapped pages
//	    back on behalf of no process, and waits for that where no signal can end the wait.
//	K5  After ESTALE it restarts a system call from the path, but only once.
//	K6  It takes a failed lookup to mean that the name is gone, and detaches the mounts below it.
//	K7  It keeps a directory in one place, and resolves ".." by itself. If a lookup finds the directory under another parent,
//	    it tries to move it. That fails with ESTALE during any rename between directories, and with ELOOP if it would make a cycle.
//	K8  It unlocks the pages of a write before the reply, except a last page of which it has only a part. It can drop them and
//	    read them again meanwhile, and keeps what that read returns.
//	K9  When the mount stores bytes in its pages, it first raises the file's size to their end, even during a write. Only then
//	    does it lock the page and copy them.
//	K10 A read takes its pages first, and looks at the size then. If the file grows meanwhile by other means than a write
//	    into those pages, the read returns the zeros that follow the old end in its page, even if that page was dropped.
//	K11 It writes a mapped page back only up to the size that it holds. Since Linux 6.17, it also zeroes the rest of that page.
//	K12 After it has applied a reply that changes the size, it zeroes the rest of the last page. Except for SETATTR, it does so
//	    without the inode's lock. If a write has put bytes there meanwhile, they may reach the mount as zeros.
//	K13 Before Linux 6.16, it writes back a copy of a mapped page, and can drop the page before the mount has that request. It
//	    reads the page again, and sends a write to it, only after the reply.
//	K14 It reports the last close of an open file after that call has returned, and may give the file's lock owner to another open
//	    file before then. The node's holdings.go deals with that.
//
// No rule can make up for one fault of Linux 6.17 and later. If it writes back a file's last, partial page while a write
// extends the file within that page, the write may reach the mount as zeros. That takes a writable shared mapping.
// M16 leaves two cases of K12, because only a reply can lower a size, and the mount cannot see when a thread has applied one.
// One is a write that races with another node's truncation to the middle of a page. The other is a thread that stalls
// between the two steps of K12 for as long as another takes to open the file and write.
// For K13 the mount waits until it has read all that is in the kernel's queue, and the node keeps its records of dropped pages for ten
// more seconds. That wait misses a write-back that the kernel holds outside its queue, during a truncation, an fsync or a full window of
// read-ahead, and it ends early for a restart. Such a write-back can then follow an unlock, or undo a write that a read has overtaken.
//
// # What the mount guarantees
//
//	M1  By default no name is cached, so each step of a path is a lookup. The node answers most of those for directories itself.
//	M2  Every write goes through the kernel's pages, or with O_DIRECT under its own rules for that, and it makes every
//	    truncation under the inode's lock. So the kernel keeps a node's descriptors and mappings coherent, with
//	    the help of M10. The exception is a descriptor with direct I/O for its appends, for which the mount drops the pages itself.
//	M3  An open finds attributes that are no older than its own start. When the mount sees that a file has changed behind
//	    the kernel, it invalidates the attributes once, and gives them no lifetime until the file has settled. The open then
//	    asks twice in a row, and by K2 the second reply can only yield to one that is as new. Invalidating more often
//	    would not be safer, because each invalidation discards the replies in flight.
//	M4  On a node that uses no write leases, the kernel has the exact size while a descriptor can write. If the file has
//	    changed, an open for writing takes the write lock, invalidates the attributes and restarts. The size cannot change
//	    during the second attempt.
//	M5  An open keeps the pages only if an earlier open has finished dropping those of older versions.
//	M6  A restarted open succeeds, or fails as on a local disk. Its lookup opens the file in advance, and its CREATE
//	    opens a file that exists. No other request fails with ESTALE, except a read after a lost session. One that names
//	    a removed inode is answered as if it had come just before the removal.
//	M7  The write-back of mapped pages is answered at once. It stays ahead of all later requests for the file's content.
//	M8  A lookup that cannot reach the cell repeats its last answer, and the request for attributes that follows fails.
//	M9  A directory that is found under another parent than the kernel has it in gets another node ID.
//	M10 Before a write returns, the kernel has dropped those of its pages that a read may have filled with older bytes.
//	M11 On a node that uses write leases, an append lands at the file's end whatever size the kernel holds, and with all its pieces.
//	    With direct I/O, no page ever has it elsewhere, and the kernel's size covers it when it returns. A descriptor lacks that
//	    if it got O_APPEND after its open, if another one was reading through the pages at its open, and on Linux before 6.6. If
//	    another node has appended meanwhile, this node's reads are then right only after a refresh.
//	M12 A file that has changed behind the kernel is refreshed before a lock on it is granted, before it is opened while a
//	    descriptor can write, and otherwise a second after such a descriptor's file has learned of the change. A refresh drops
//	    the pages and raises the size, so the replies that its invalidation discards could only have told of a truncation.
//	    Each grant of a lock first finds out whether the file or any of its attributes has changed.
//	M13 The write-back of a mapped page changes only the bytes that the mapping has changed, and precedes the release of an exclusive lock.
//	    It fails if it finds that the mapping has stored over a part of another node's value.
//	M14 A file that a database uses as shared memory is open for writing, or locked, on one node at a time.
//	M15 If names may be cached, an open makes every lookup that the kernel may have left out on any path to the file. Unless all
//	    find what the kernel has, the open restarts, and the kernel then looks its whole path up again. So an open reaches the file
//	    that its path names, and M3 still holds for it.
//	M16 While a descriptor can write through the pages, no reply raises the kernel's size. A refresh does that before the reply.
//
// inodes.go has M3 and M5, open.go and restarts.go M4 and M6, writeback.go M7, nodeids.go M9, overtaking.go M10, append.go M11,
// refresh.go and revalidate.go M12, the node's pages.go M13, databases.go M14, cachednames.go M15, and growth.go M16. The kernel checks
// permissions, and serves pipes and sockets. It also keeps the locks of directories, and all locks if the node does not share them.
// A snapshot needs none of these rules: see snapshot.go.
//
// # Other processes
//
// Another process can take the mount over. For a planned restart, suspend.go hands it all that the mount knows, so the rules go on
// holding. For a crash, records.go keeps a ledger of the open files, which says who has lost changes or locks. The next process
// knows nothing of the other inodes, and counts each as changed behind the kernel when it first meets it.
package mount
