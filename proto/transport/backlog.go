package transport

import "time"

// This file describes the replies that a data connection still has to deliver, and how fast
// it delivers them. The transport measures both. The client uses them to decide when a read is late, and
// which connection gets the next read.

// Backlog is a connection's progress at one moment.
type Backlog struct {
	// Expected is the payload of the replies that are not complete yet, in bytes.
	Expected int64
	// Received counts all bytes so far.
	Received int64
	// Transferring is the total time spent waiting for the rest of partly received replies. It grows only
	// when those bytes arrive, so it does not advance while a server is unresponsive.
	Transferring time.Duration
	// RDMA says that the connection uses RDMA.
	RDMA bool
	// Crowded says that the latest reply has asked the client not to open further connections.
	Crowded bool
}

// BacklogMeter is a connection that measures its progress. It is safe for concurrent use.
type BacklogMeter interface {
	Backlog() Backlog
}
