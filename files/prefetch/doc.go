// Package prefetch gives programs that read files without a mount the read-ahead that mounts have.
//
// Prefetched data belongs to one generation of a file's content. So a read returns what it would
// without this package, and a change of the file needs no invalidation.
package prefetch
