// Package catalog holds the records of the metadata state, with their indexes.
//
// Commands (package state) change [Tables] through its Put and Drop methods, which keep the
// indexes and counters in step. Everything else reads through a [View]. Like package state it
// is pure: no clock, no I/O, and no map order in a result.
//
// # Invariants
//
// View.Check verifies them and names the one that broke.
//
//	I1  No id is above the highest handed out, and none is handed out twice.
//	I2  Each device is listed by exactly one server, the one its record names.
//	I3  A volume's record is possible: name, size, geometry; a holder is a
//	    session that exists; purged implies removed; only a branch is behind; undecided
//	    implies an epoch that is not closed. Epochs only grow.
//	I4  A root covers no more than seals, cuts and roots vouch for; root
//	    numbers grow by one, covers never falls.
//	I5  Cuts rise strictly in epoch and seq, and no sealed data segment of an
//	    epoch below a cut ends beyond it. (So an old cut only repeats the seals.)
//	I6  A segment's record is possible: its volume and devices exist, its shards
//	    are on distinct devices, its epoch is none of the future, m is the
//	    volume's and k is not above it.
//	I7  A seal describes a possible list (see Seal) and never changes; an empty
//	    segment is dropped. A retired data segment ends at or before its
//	    `retired`, which is at most one more than the root's covers.
//	I8  Once an epoch is closed, no lower epoch has an unsealed segment. Before
//	    that, only open data segments.
//	I9  What is kept for retries is bounded, and in log order.
//	I10 Every index and counter agrees with the records.
//	I11 Every class and reservation is possible, of a name and number of its own;
//	    a reservation's class exists.
//	I12 A snapshot lies in its branch's history; of one branch's snapshots a later
//	    one has no lower seq and no older root. A removed one exists as long as
//	    something stands on it, and what a branch began as, or a session reads,
//	    exists.
//	I13 A segment that the head or a snapshot names is needed, and no other is.
//
// # Memory
//
// Segments are packed into strings (see packSegment) and indexes into runs, both without
// pointers for the collector to follow. 4 Mi segments are budgeted 1.5 GiB, which
// `make simulate-scale` measures.
package catalog
