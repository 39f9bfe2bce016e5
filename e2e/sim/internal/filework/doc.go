// Package filework is the simulator's workload for a file system, and its checks.
//
//	F-content   A read returns a whole version of its file, no older than the last close or sync that had returned
//	            when the lookup began. In a cache, that is the version that was closed, unless its node renamed it earlier.
//	F-open      An open file stays readable, unless a session has expired.
//	F-names     The operations on names are linearizable.
//	F-snapshot  A snapshot has such versions as of its creation, and never changes.
//	F-end       In a healed cell the index is consistent, all files are readable, and new ones can be written.
//	F-disaster  After a metadata restore or the loss of a block of the index, no file reads as other bytes.
//	F-restore   After a restore, each file from before the backup is whole, or was moved and is named by the check. New files
//	            work on old and new nodes, and no inode number is used again.
//	F-salvage   A salvage is read-only, and has every file unless it reports damage.
package filework
