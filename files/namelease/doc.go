// Package namelease decides which nodes may answer lookups from their caches, and what a change must wait for. It is
// the name server's side of the protocol, and package namecache is the node's. It does no I/O and keeps no time.
//
// # The protocol
//
// A node can hold two kinds of object. A hold on an inode covers its attributes, apart from a directory's times, and
// a directory's name. A listing covers those times, and as much as the node has fetched of the directory's names,
// the absence of all others, and the attributes, extents and targets of their inodes.
//
// Everything that a node holds belongs to one term, which has one lease. Each reply to a read renews the
// lease, and may add to the term. Heartbeats do not renew it, so an idle node delays no other node, and its
// next call revalidates all that it holds.
//
// A change revokes the objects that it would invalidate. The revocations of a term are numbered, and the node
// confirms how many it has applied. Every lease and every reply to a Watch carries all that are unconfirmed, so a
// lost reply leaves no gap. If the node's lease is running, the change waits until the node confirms or the lease
// ends. Safety thus rests on the lease, and the Watch only shortens the wait. A node's own change revokes nothing
// from it if the node guards the affected objects.
//
// The name server recalls a whole term instead if the node runs release 0.6.0, has too many unconfirmed revocations,
// or has delayed changes too much. A writer that works through a tree then conflicts with that node no more.
//
// # Invariants
//
//	L1  Nothing changes while a node whose lease is running holds it, unless that node makes the change and guards it.
//	L2  A term that has ended gets no further lease, and no two terms have the same epoch and number.
//	L3  An object is not added to a term if the reply shows its state from before a change.
//	L4  A lease ends at most files.DirectoryLease after the name server's own lease. A successor of any
//	    release waits that long.
//	L5  The table has at most maxHolds holds and maxListed listed inodes, and maxRevoked revocations for each node.
//	L6  A revoked object stays held until the node confirms or its lease ends, and the node gets no lease meanwhile.
//	L7  A term with unconfirmed revocations is leased only with all of them, and only to a node that applies them.
//
// # Backing off
//
// Readers' caches must not slow writers down, so the table leases nothing that is likely to change:
//
//   - A listing, or an inode in it, that another node has changed within quietFor.
//   - A listing whose lease conflicted with a change. The backoff doubles with each further conflict. Occasional
//     changes of its inodes do not count, because each revokes only its inode.
//   - The times of a directory whose names change more than occasionally.
//   - Any listing, to a node whose term was just recalled.
//   - Anything, to a node whose term has made a change wait, for a multiple of that wait.
package namelease
