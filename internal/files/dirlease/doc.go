// Package dirlease decides which nodes may resolve directories without a call, and how long a change
// of a directory must wait for them. It does no I/O and keeps no time.
//
// # What a node does
//
// A reply may carry a token. The node then keeps the directory in that reply, and its lease lasts for
// files.DirectoryLease from the start of the call. It uses a directory only during a lease, and only
// for files.DirectoryAge. It remembers the directory's name for longer, and trusts that again when it
// next gets the directory, under any name. A higher token makes it forget everything. All releases
// behave so.
//
// # Invariants
//
//	L1  A directory changes only while none of the nodes that may use it has a lease.
//	L2  Each of those nodes gets a higher token with its next lease. After a move, every node does.
//	L3  A reply that shows a directory as it was before a change has no token.
//	L4  A token is at most one more than a durable clock, so those of the next name server are not lower.
package dirlease
