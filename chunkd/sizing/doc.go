// Package sizing divides a chunk server's memory between its caches and buffers, in proportion to
// its drives, and reads the machine and drive limits from which the defaults are derived.
package sizing
