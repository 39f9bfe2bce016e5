// Package logstore stores a Raft log in files. Acknowledged entries survive a power cut, and a read returns either
// the entry that was written at that index or an error. The package owns the log files in one directory, and the
// caller stores the list of them (see Catalogue). It does not interpret terms or decide how errors are handled.
//
// # Format
//
// A file is named after the index of its first entry, in hexadecimal. It is created at its full length, and the
// unwritten part is zeros. Version 1 is little-endian and frozen:
//
//	0        8         16
//	| magic  | first   | records ... zeros |
//
//	0        4        8        12       20      28     29         37     41
//	| length | crc32c | batch  | index  | term  | type | appended | n    | extensions (n) data |
//
// Length counts the bytes from index onwards. A record begins at a multiple of 8. Batch is the file offset at which
// the record's batch begins. The CRC covers the whole record except the CRC itself.
//
// # Invariants
//
//	L1  A batch is acknowledged after one sync that covers all of it and, for a new file, the file's name. The
//	    next batch is written only after that, so a record proves that everything before its batch was durable.
//	L2  Entries have no gaps, across all files. A new file is added to the catalogue after its first batch is
//	    durable and before that batch is acknowledged. A file is dropped from the catalogue before it is removed.
//	    An unlisted file is ignored. If a listed file is missing or holds no entry, the log is corrupt.
//	L3  Unreadable data at the end of the newest file is a batch that was torn by a crash. It was never
//	    acknowledged, and is truncated. If a later batch proves that the data was durable (L1), it is corruption,
//	    as it would be anywhere else, and Open fails.
//
// # Concurrency
//
// The mutex Store.write lets one goroutine at a time modify the log. Any number may read concurrently. The log must
// not be used after a modification has failed.
package logstore
