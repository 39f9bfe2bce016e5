// Package reconnect measures the failover of a metadata leader in a large cell, at a scale of 1 to 50.
//
// 200 clients stand for 10,000. Each has a TLS connection, a session and the write lock of a volume. The
// surviving metadata servers are real processes, and get only so much processor time that one handshake for each
// client takes 3.5 s. `make bench-reconnect` runs it.
package reconnect
