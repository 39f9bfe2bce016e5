// Package cache keeps blocks of segments on a local disk. It knows nothing of volumes:
// a block is identified by cell, segment and address, which never refer to other data.
// A data volume of a file system is written once, and so counts as a segment.
//
// Space is allocated in slots of 256 KiB, each for one aligned range of a segment. A slot
// fills block by block as blocks are read, so a miss reads no more from the cell than the
// application asked for. The cache directory holds these files:
//
//	data       slot i at i*SlotSize
//	index      the record of slot i at i*512; see record.go
//	pins.json  the pinned snapshots and their slots
//	lock       held by the process that uses the cache
//
// Invariants:
//
//	C1  A read returns a block only if it matches its checksum, which also covers the
//	    block's identity. Cached data is not synced: whatever a crash loses,
//	    tears or reorders is a miss.
//	C2  A slot is not reassigned while a read or a fill uses it, nor while it is pinned.
//	C3  Reads never wait for a fill, and wait for a disk that hangs no longer than diskTimeout.
//	    No disk error reaches an application.
//	C4  A read waits behind only a bounded number of bytes of each other tenant and class.
//	C5  A block that was written through a Stage is in neither the slot table nor the index
//	    file before it is published. Only Peek with that stage can read it, and no fill writes it.
//
// policy.go describes what is admitted once the cache is full.
//
// Concurrency: all methods are safe for concurrent use. One mutex guards the slot table,
// and is never held across I/O. A fixed set of goroutines writes the fills.
package cache
