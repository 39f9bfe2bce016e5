// Package server implements a chunk server's network services: the data plane (Server, frames over TCP) and
// the control service (Control, gRPC). It owns connections, buffers and the order of replies. It does not own
// devices: the caller passes in the stores, and the package opens no file.
//
// Invariants:
//
//	I1  Each fully received request is answered exactly once, or its connection is closed.
//	I2  A length from a peer is checked against its limit before memory is allocated for
//	    it. Until the peer's first Hello, the limit is very small (firstMeta).
//	I3  A malformed frame ends its own connection and nothing else.
//	I4  An append is answered or synced, and a Sync begins, only after the store has
//	    every earlier append of that connection. Large appends may reach it in any order.
//	I5  Payloads in memory hold a grant of their device's part of Limits.Memory (package admission).
//	    A goroutine that waits for memory must not keep any from being released, so a
//	    connection writes its pending replies before it waits.
//	I6  An idle connection holds no pooled buffer.
//	I7  Every wait for a dispatch slot, memory or the peer is bounded by a queue length or a deadline.
//	I8  Nothing is read, written or scheduled for a request before conn.allowed has
//	    checked it against its block token (package access).
//
// Request handling. Each connection has one goroutine, which reads all available bytes into one buffer and
// handles the requests in order. It serves cache hits and small appends inline, without allocating. When no
// complete request is left in the buffer, it submits the other reads to their devices in one batch and sends
// the inline replies in one write. On a busy device it makes the submitting system call itself. If the drive
// stalls that call, a new goroutine takes the connection over: see startReadsInline.
//
// All other requests are handed over to run asynchronously. Each holds one of the connection's
// Limits.ConnRequests request slots. A read has no goroutine: see reading. A Sync, a List and the sync of a
// durable Append each get a goroutine, which writes the reply. Large appends, appends to a slow
// (device.writes) or busy device, and the appends and syncs behind them go through the connection's append
// queue. Replies can therefore be sent in any order. conn.writing keeps their bytes from interleaving.
//
// Scheduling. Every device read and append runs in a dispatch slot, which the device's scheduler grants by
// tenant and class (package sched). Requests wait for dispatch off the connection's goroutine. A large read
// takes one dispatch slot per quantum. An append must be admitted before its payload is read. While its
// tenant has too much queued, the connection stops reading, which applies back-pressure to the peer. Syncs
// take no dispatch slot: see serveSync.
//
// Shutdown. A connection's goroutine exits when the peer disconnects, on an error, after Limits.Idle without
// a request, or when Close drains it. It waits for the goroutines it started. Close waits for all connections.
//
// Times in replies. Queue is the time from the receipt of a request to its first dispatch, and includes the waits between the
// parts of a large read. Service is the time spent in dispatch slots and in Store.Sync.
package server
