// Package catalog holds the records of the metadata state, with their indexes.
//
// Commands (package state) change [Tables] through its Put and Drop methods, which keep the
// indexes and counters in step. Everything else reads through a [View]. Like package state it
// is pure: no clock, no I/O, and no map order in a result.
//
// # Invariants
//
// View.Check verifies them, and names the first one that is violated.
//
//	I1  No ID is above the highest one issued, and none is issued twice.
//	I2  Each device is listed by exactly one server, the one in its record.
//	I3  A volume has a valid name, size and geometry. Its holder is an existing session. Purged implies
//	    Removed, Behind implies an origin, and Undecided implies not Closed. Epochs only grow.
//	I4  A root covers at most LastSeq, the highest seq of any seal, cut or root. Root numbers grow by
//	    one, and Covers never decreases.
//	I5  Cuts increase strictly in epoch and seq. No sealed data segment of an epoch below a cut ends
//	    beyond that cut. An old cut therefore adds nothing to the seals.
//	I6  A segment's volume and devices exist, and its shards are on distinct devices. Its epoch is at
//	    most the volume's. Unless the volume's geometry was ever changed, the segment's k is at most the
//	    volume's, and its m equals the volume's.
//	I7  A seal describes a valid stripe list (see Seal.Fits) and never changes. An empty segment is
//	    dropped. A retired data segment has Seal.Last <= Retired <= Root.Covers+1.
//	I8  Once a volume is Closed, no lower epoch has an unsealed segment. Before that, the only unsealed
//	    segments of lower epochs are open data segments.
//	I9  The commands remembered for retries are bounded in number, and in log order.
//	I10 Every index and counter agrees with the records.
//	I11 Every class and reservation is valid, with a unique name and number. A reservation's class
//	    exists.
//	I12 A snapshot lies in its branch's history. Within a branch, a later snapshot never has a lower seq
//	    or an older root. A removed snapshot exists only while a branch or reader depends on it. Every
//	    branch's origin and every pinned snapshot exists. A hidden copy counts as taken right after the
//	    other snapshots at its seq, whatever its ID.
//	I13 A segment is needed if and only if the head (the volume's current contents) or a snapshot refers
//	    to it.
//
// # Memory
//
// Segments are packed into strings (see packSegment) and indexes into runs, both without
// pointers for the collector to follow. 4 Mi segments are budgeted 1.5 GiB, which
// `make simulate-scale` measures.
package catalog
