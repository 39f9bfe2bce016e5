// Package pagemerge finds the bytes that a shared mapping has changed in a cached page. It is pure,
// and not safe for concurrent use: the node holds the lock, and reads and writes the data.
//
// The kernel writes a mapped page back as a whole. If another node has written to that page
// meanwhile, the old bytes would undo the write. So a [Tracker] knows each page's base, which is
// what it held before a mapping changed it, and [Merge] takes only the bytes that differ from the base.
//
// A page's base equals the file, except for the differences that the Tracker records for each block. The
// Tracker need not keep the old bytes: a block is never overwritten in place, so the Tracker keeps the old
// extents, and the node's heartbeats list their versions.
//
// The mount makes the kernel drop the pages soon after the file has changed. Their records expire a little
// later, because a page's last write-back can arrive after the drop. A write-back that arrives even later
// is refused.
//
// A store of the value that a page already held leaves no trace. So a store over another node's
// newer bytes may be found only in part. Merge fails where it finds such a store.
package pagemerge
