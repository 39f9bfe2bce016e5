// Package locktable records which programs of one node hold the advisory locks of a file, through
// which handles, and which locks they have lost. It does not decide whether a lock may be granted. It
// does no I/O, and is not safe for concurrent use.
//
// Each locked byte belongs to the handle through which its owner has last locked it, and the close
// of a handle releases exactly its own bytes. An owner's number cannot decide that. Linux derives it
// from the address of the open file, and may give that address to a new open file before it has
// reported the release of the old one.
package locktable
