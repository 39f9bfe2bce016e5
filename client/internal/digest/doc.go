// Package digest answers questions about the content of snapshots: it computes, records and
// verifies the digests of tags, finds a tag by its digest, and compares two snapshots or
// volumes. Package content defines the digests.
//
// No result relies on equal checksums alone. Equal locations prove that blocks are equal and different
// checksums prove that they differ, but equal checksums prove nothing.
//
// The package only reads volumes, and has no state or lock of its own.
package digest
