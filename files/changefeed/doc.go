// Package changefeed remembers which inodes have changed recently, so that mounts whose kernels cache names can
// invalidate them. It keeps no per-node state, and no change waits for a node. New names are left out, because no
// kernel caches that a name is missing.
//
// The package does no I/O, keeps no time, and is not safe for concurrent use.
package changefeed
