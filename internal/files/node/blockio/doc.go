// Package blockio moves extents between memory and the data volumes. It reads through the node's cache,
// and has a file system that is a cache evict when the cell is full. It knows nothing of open files.
package blockio
