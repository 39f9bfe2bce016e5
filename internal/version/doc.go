// Package version names strake's release, and numbers the sets of formats that a cell may store.
//
// A cell's format level is the version of its metadata, so it is replicated and backed up with the metadata.
// A metadata server that does not support it refuses to start.
//
// Invariants:
//
//	I1  No server stores a format above the highest level that its cell has reached.
//	I2  A cell passes [Base] only when it is formed or finalized.
//	I3  A chunk server's level never falls, even if the metadata is restored from an older backup.
//
// A level permits formats, and does not prove that every server uses them. An older chunk server
// may join or return at any time if it supports [OldestPeerLevel], and then keeps its own devices in the formats that it knows.
package version
