// Package cached reads volumes whose stored blocks never change through the node cache, and prefetches them. Those are
// snapshots, and the data volumes of file systems.
package cached
