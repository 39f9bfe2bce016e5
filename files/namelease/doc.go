// Package namelease decides which nodes may answer lookups from their caches, and what a change must wait for. It is
// the name server's side of the protocol, and package namecache is the node's. It does no I/O and keeps no time.
//
// # The protocol
//
// A node can hold two kinds of object. A directory hold covers the directory's name and attributes,
// apart from its times. A listing covers those times, and as much as the node has fetched of the directory's names,
// the absence of all others, and the attributes, extents and targets of their inodes.
//
// Everything that a node holds belongs to one term, which has one lease. Each reply to a read renews the
// lease, and may add to the term. Heartbeats do not renew it, so an idle node delays no other node, and its
// next call revalidates all that it holds.
//
// A change ends the terms that it would invalidate. If such a term's lease is running, the name server
// recalls it through the node's Watch, and the change waits until the node confirms or the lease ends.
// Safety thus rests on the lease, and the recall only shortens the wait. A term ends as a whole, so no list
// of revocations can have a gap, and a writer that works through a tree conflicts with each reader only
// once. A node's own change ends no term if the node guards the affected objects.
//
// # Invariants
//
//	L1  Nothing changes while a node whose lease is running holds it, unless that node makes the change and guards it.
//	L2  A term that has ended gets no further lease, and no two terms have the same epoch and number.
//	L3  An object is not added to a term if the reply shows its state from before a change.
//	L4  A lease ends at most files.DirectoryLease after the name server's own lease. A successor of any
//	    release waits that long.
//	L5  The table has at most maxHolds holds and maxListed listed inodes.
//
// # Backing off
//
// Readers' caches must not slow writers down, so the table leases nothing that is likely to change:
//
//   - A listing, or an inode in it, that another node has changed within quietFor.
//   - A listing whose lease conflicted with a change. The backoff doubles with each further conflict.
//   - Any listing, to a node that was just recalled.
//   - Anything, to a node that has made a change wait, for a multiple of that wait.
package namelease
