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
//	C6  It takes back the attributes that it has lent before it confirms that they or their term are dropped.
//	C7  It applies the revocations in a reply before it uses the reply's lease, and confirms only what it has applied.
//	C8  It adds nothing from a reply that counts fewer revocations than it has applied.
//
// # What it asks for
//
// A Lookup asks for the whole listing if the listing is small relative to the rate of the node's calls in the
// directory. Shuffled reads of a large tree thus fetch few listings, and none once the cache is nearly full.
//
// A large directory is cached by the page. A List asks for a lease on the first pages, and on any page while a
// program is looking up the directory's names, as ls -l does. For a program that lists all names first and then
// looks them up in order, the cache reads ahead. A full cache ends its term, and the scan goes on in the next one.
package namecache
