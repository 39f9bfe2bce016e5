// Package fsck checks a file system: that its index is consistent, and which of its files cannot be
// read. It changes nothing, and reads the data volumes through its caller.
package fsck
