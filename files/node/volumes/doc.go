// Package volumes keeps the data volumes that a node has open. It hands out the addresses that the
// name server has granted, follows other nodes' volumes for reading, discards garbage, and closes what
// is idle. It knows nothing of files.
//
// A Pool is safe for concurrent use. It never calls the node with its mutex held, so the node may hold
// its own while it calls a method that does not block.
package volumes
