// Package server is the metadata API (pb.Meta).
//
// A handler converts its request, and then proposes a command, reads a view of the state,
// or calls one of the leader's controllers. Decisions are made elsewhere: by the state
// machine, by placement and by the planner. The controllers and their soft state are in
// meta/leader, the reports in meta/status. The package knows nothing of
// Raft.
//
// Every call passes through the interceptors in server.go, which check the caller's
// version and cell, and that this server leads. They then confine the call to the caller's tenant
// and record it in the audit log (guard.go).
//
// # Invariants
//
//	I1  Every call but Peek is answered by a leader that has caught up. Other
//	    servers answer not-leader, with the leader's address.
//	I2  Leases, epochs, seals, cuts and roots change only by commands. A reply
//	    shows them as of its command, or after a confirmed read.
//	I3  Soft state confers no authority. An old leader that still renews sessions or
//	    answers heartbeats changes nothing, because expiry, marking down and
//	    takeover are commands.
//	I4  A retry under the same command id has no further effect.
//	I5  A segment that a writer gets has all its shards.
//
// A snapshot fails with LeaseHeld if the volume's writer does not answer the request to flush (the
// barrier), and with Busy if the volume is not recovered yet. Deadline and Unavailable would hide the
// cause, because clients retry those by themselves.
package server
