// Package blockio moves extents between memory and the data volumes. It reads through the node's cache. If the file
// system is itself a cache, blockio makes it evict files when the cell is full. It knows nothing of open files.
package blockio
