// Package server is the name server of a file system, and the Host that runs the name servers of a chunk
// server.
//
// A Server applies changes to a names.State under one mutex, and a single task writes them to the
// journal in batches. Lookups use the View of the last flushed batch. Other tasks report to the metadata
// leader, end unresponsive sessions, discard freed blocks or assign them to the snapshots that need them,
// and clean the data volumes that have no owner.
//
// A call that needs another node's lock waits in the file's queue, for a second at a time. The server cannot call a
// node, so each node keeps a Watch in flight, whose reply tells it what other nodes are waiting for.
package server
