// Package kv is an ordered map of strings that is small in memory and can be copied in constant time.
//
// Entries are packed into immutable pages of about a kilobyte, which are indexed by a B-tree. The garbage
// collector therefore sees two pointers for a few dozen entries.
//
// An entry is the key's length as a uvarint, the key, the value's length plus one, and the value. A length
// of zero in place of the value's marks a deletion. Pages, log batches and checkpoints are sequences of entries.
package kv
