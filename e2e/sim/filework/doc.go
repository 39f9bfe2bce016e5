// Package filework is the simulator's workload for a file system, and its checks.
//
// The nodes create, rewrite, rename and remove a few numbered files, each with one writer at a time (node.go). Except in a
// cache, they also share some permanent files, without locks (turns.go) and under locks (locks.go and
// guarded.go). Some nodes do not share their locks, like mounts that began before their servers had them.
//
//	F-content   A read returns a whole version of its file, no older than the last close or sync that had returned
//	            when the lookup began. In a cache, that is the version that was closed, unless its node renamed it earlier.
//	F-open      An open file stays readable, unless a session has expired.
//	F-names     The operations on names are linearizable.
//	F-cached    No node misses a new name or owner in a quiet directory, which it caches, once that is known anywhere.
//	F-turns     Of the nodes that append to one file, or write different bytes of one, none loses or moves another's record.
//	            The appends are in real-time order. That also holds for the write-back of a block that was read long before.
//	F-locks     The grants and releases of advisory locks are linearizable. A lock may also end with its node's session.
//	            A refusal is not checked, because most faults can cause one.
//	F-guarded   The holder of a lock reads all that earlier holders have written under it, in the locked file and in another.
//	            So no update is lost, not even to a node that has lost its lock during a pause.
//	F-job       A job that prints to its own file gets no error, except a sync that is refused for lack
//	            of space. The file has each line exactly once, even if the node's process is killed.
//	F-acl       A lookup finds a directory's ACLs as the last change has left them, each with its mode, and so does inheritance.
//	F-quota     No rename crosses the border of a directory's quota. In the end, the quota counts exactly the names below it.
//	F-idle      A node that stays up after its work does not withhold any lock or write lease from another node.
//	F-snapshot  A snapshot has whole versions as of its creation, and never changes.
//	F-end       In a healed cell the index is consistent, all files are readable, and new ones can be written.
//	F-disaster  After a metadata restore or the loss of a block of the index, no read returns wrong bytes.
//	F-restore   After a restore, each file from before the backup is whole, or was moved and is named by the check. New files
//	            work on old and new nodes, and no inode number is used again.
//	F-replaced  A name server that has been replaced answers no lookup from its old state.
//	F-salvage   A salvage is read-only, and has every file unless it reports damage.
package filework
