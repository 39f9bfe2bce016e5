// Package tlsconn runs crypto/tls over a connection that carries bulk data. On a trusted fabric, it can instead
// switch to cleartext after the handshake. Package network runs the handshake.
//
// A tls.Conn makes one system call for each record of 16 KiB, and one record for each write.
// A [Conn] gathers small buffers into full records and collects records for one large write.
// It reads a large message in equally large steps.
// It can also work over calls that never block, which lets the frame transport keep its
// rule that no goroutine waits while it holds a caller's buffer.
package tlsconn
