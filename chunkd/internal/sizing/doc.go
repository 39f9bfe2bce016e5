// Package sizing divides a chunk server's memory between its caches and buffers, in proportion to
// its drives, and reads the limits of the machine and the drives that the defaults follow.
package sizing
