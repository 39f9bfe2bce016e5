// Package leafhashes caches the hashes of the leaves of tags' digests in the replicated state.
//
// A hash is stored under the locations of the leaf's blocks. The data at a location never changes,
// and segment IDs are never used again, so an entry can become useless but never wrong. Losing one
// only makes the next digest read that leaf. Only chunk servers may store hashes.
//
// A volume keeps the last few versions of each leaf, for as long as it has snapshots.
package leafhashes
