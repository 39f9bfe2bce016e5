// Package socket exists only to preserve released names.
//
// Deprecated: the chunk server no longer uses this package.
package socket

import (
	"net"
	"sync/atomic"

	"strake/chunkd/internal/socket"
	"strake/internal/cpuyield"
)

// Socket performs a connection's reads and writes. One goroutine may read and one may write at a time.
type Socket struct {
	_     [0]func() // not comparable, as in the releases
	inner *socket.Socket
}

// New returns a Socket that adds its system calls to calls. y may be nil.
func New(nc net.Conn, calls *atomic.Uint64, y *cpuyield.Yielder) *Socket {
	return &Socket{inner: socket.New(nc, calls, y)}
}

// Read reads once, as net.Conn does.
func (s *Socket) Read(p []byte) (int, error) { return s.inner.Read(p) }

// Write writes all of p.
func (s *Socket) Write(p []byte) error { return s.inner.Write(p) }

// Writev writes all pieces, and may change their list.
func (s *Socket) Writev(pieces net.Buffers) error { return s.inner.Writev(pieces) }
