// Package index is a compact ordered set of (owner, member) pairs that copies in O(1).
//
// A [Set] has one writer. Its copies may be read concurrently.
package index
