// Package namecache lets a node answer lookups, listings, requests for attributes and opens without a call. It learns from
// the node's requests and replies, and follows the node's side of the protocol in package namelease.
//
// It does no I/O, keeps no time, and is not safe for concurrent use.
//
// # Invariants
//
//	C1  It answers only during a lease, which counts from the start of the call that obtained it.
//	C2  Everything in it belongs to the term of that lease. It never returns to a term that it has reported as dropped.
//	C3  It does not answer for the names and inodes of the node's own change while that may take effect. Afterwards,
//	    none of its entries for them is older than the change.
//	C4  A directory's times are exact. In a file system that evicts files, they are at most files.DirectoryAge old, and
//	    show the node's own changes.
//	C5  Its size is at most maxSize, apart from the last reply.
//	C6  It revokes the attributes that it has lent before it reports their term as dropped.
//
// # What it asks for
//
// A List asks for a lease on its page, so only a prefix of a large directory may be cached. A Lookup asks
// for the whole listing if the listing is small relative to the rate of the node's calls in the directory.
// Shuffled reads of a large tree thus fetch few listings, and none once the cache is nearly full.
package namecache
