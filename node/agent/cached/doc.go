// Package cached reads and prefetches volumes through the node cache. It handles only volumes whose stored blocks never
// change: snapshots, and the data volumes of file systems.
package cached
