// Package internal has no code. It describes the packages below it, over which package client is a
// facade. Each of them has one job and its own locks, and imports only those above it in this list:
//
//	session   the metadata service: leases, pins, placements, reports
//	peers     connections to chunk servers, and their health
//	reader    reads, batches, hedging and read-ahead
//	volmap    a volume's extent map and its unflushed writes
//	writer    writes, flushes, map checkpoints and snapshot barriers
//	salvage   reading what is left of a volume that has lost data
//	takeover  acquiring a lease, and recovery after a writer has crashed
//	gc        garbage collection and flattening
//	digest    the content digests of tags
//	volume    opening and closing handles
//
// They leave decisions to deterministic cores that do no I/O. Each core is below the package
// that runs it: reader/read, writer/write, takeover/recovery and gc/clean. All share extent.
package internal
