// Package quota counts the usage of a file system's users, groups and directories, and compares it with their limits. It does no
// I/O, keeps no time, and is not safe for concurrent use.
//
// The limits of users and groups are in the cell's metadata. Those of a directory are in the index, with a label in each
// inode below it (see package names). The name server counts the files when it loads the index, so no counter is stored.
// The name server itself refuses the names, link targets, ACLs and extended attributes that exceed a limit.
//
// Bytes are refused by the node at the write, and never at the commit. Each node reports by how much
// its open files have grown, and learns how much room their owners have left. It uses that
// [Allowance] for a short time, and reports again before it refuses a write. Nodes that write at once
// can therefore use the same room, but only until their next reports.
//
// A removed file counts for as long as some node reports that it has the file open.
//
// The name server refuses the write locks of an owner who has no room, unless the request says that
// its node checks the quotas. A node of release 0.6.0 says so only after such a refusal.
package quota
