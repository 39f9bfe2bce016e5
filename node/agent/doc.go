// Package agent is the node agent. The agent does I/O for applications
// that cannot link the Go client, such as data loaders that fork. They send it requests
// over a Unix socket and share memory with it. docs/guides/agent.md describes how to run it, and
// proto/agent/README.md the protocol.
//
// A Server owns its connections to one cell, the node cache and the socket. A session owns
// everything that one application connection holds, and releases it when the connection
// ends. Shared reads a dataset through an agent, with package agentclient.
//
// Invariants:
//
//	A1  The agent maps only memory that cannot shrink, checks every range against the
//	    mapping, and unmaps it only after the last request that uses it.
//	A2  Nothing that the cache stores has passed through an application's memory, and no
//	    shard is reported as corrupt because of what that memory holds.
//	A3  The cache is reached only through an open snapshot or data volume, and each
//	    tenant gets cache hits only on data that was read from the cell with its own rights,
//	    or that came from a peer and matches the digest of a tag that the tenant may read.
//	A4  Whatever a session holds counts against its own, its user's and the agent's limits.
//
// Concurrency: each session has one goroutine, which reads a request, runs it and writes
// the reply. Only requests that ask for it get a goroutine of their own. No lock that
// sessions share is held across I/O.
package agent
