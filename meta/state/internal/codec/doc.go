// Package codec writes and reads snapshots of the metadata state, and holds the CBOR settings
// that snapshots and commands share. The format is described in write.go.
//
// Reading is strict: an unknown field is a Version error, never skipped.
package codec
