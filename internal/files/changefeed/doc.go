// Package changefeed remembers which inodes have changed of late, so that mounts whose kernels cache
// names can drop them. It keeps nothing for each node, and no change waits for one. New names are left
// out, because no kernel caches that a name is missing.
//
// The package does no I/O, keeps no time, and is not safe for concurrent use.
package changefeed
