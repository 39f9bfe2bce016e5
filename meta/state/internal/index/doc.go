// Package index has the ordered indexes of the state, which copy in O(1): [Set] and [Split] are
// compact sets of (owner, member) pairs, and [Order] sorts snapshots.
//
// An index has one writer. Its copies may be read concurrently.
package index
