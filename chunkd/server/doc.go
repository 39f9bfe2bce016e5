// Package server is what clients and the metadata service talk to in a chunk
// server: the data plane (Server, frames over TCP) and the control service
// (Control, gRPC). It owns connections, buffers and the order of replies. It does
// not own devices: stores are handed in, and it opens no file.
//
// This package is frozen and not for users: released names stay, and new code goes under internal.
//
// Invariants:
//
//	I1  Each request that was received whole is answered exactly once, or its
//	    connection is closed.
//	I2  No length from a peer is used for memory before it was held against its
//	    cap, which is next to nothing before the peer has said hello.
//	I3  A malformed frame ends its own connection and nothing else.
//	I4  An append is answered or synced, and a Sync begins, only after the store has
//	    every earlier append of that connection. Large appends may reach it in any order.
//	I5  Large payloads in memory stay within Limits.Memory over all connections.
//	    Whoever waits for memory keeps none from coming free: a connection writes
//	    its replies before it waits.
//	I6  A quiet connection holds no pooled buffer.
//	I7  Whoever waits for the device's turn, memory or the peer is bounded: by a
//	    queue's length, or by a deadline.
//	I8  Nothing is read, written or scheduled for a request before conn.allowed has
//	    checked it against its block token (package access).
//
// The life of a request. Each connection has one goroutine. It reads as much as the socket gives
// into one buffer, and takes requests out of it one after another. A read that the cache answers
// and a small append are served on the spot, without an allocation. When no whole request is left
// in the buffer, their replies go out in one write, and the other reads go to their devices in one
// batch.
//
// Everything else is handed over whole, at most Limits.ConnRequests for a connection, and the
// connection goes on. A read then has no goroutine: see reading. Sync, the wait for durability of an
// Append, and List each get one, which writes the reply. Large appends, and those to a slow
// (device.writes) or busy device, go through the connection's lane, and so do syncs behind them.
// Replies of one connection are therefore in no order, and conn.writing keeps their bytes apart.
//
// The device's turn. All device reads and appends run in a turn that the device's
// scheduler gives by tenant and class (package sched). Whoever waits holds up nobody. A
// large read takes a turn for each quantum. An append is admitted before its
// payload is read: while its tenant has too much waiting, the connection stops
// reading, and the peer feels it. Syncs take no turn, see syncAside.
//
// Ends. A connection's goroutine ends with the peer, with an error, after
// Limits.Idle of silence, or when Close drains it; it waits for the goroutines it
// started. Close waits for all connections.
//
// Times in replies. Queue runs from the receipt of a request's bytes to its first
// turn at the device; Service is the time in such turns.
package server
