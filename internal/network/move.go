package network

import (
	"net"
	"time"

	"strake/internal/network/rdma"
)

// Move continues a connection on RDMA, beneath TLS if the connection uses TLS, and returns the connection
// to use from then on. Afterwards, Raw returns the RDMA connection. No other goroutine may be reading or
// writing, and nothing may be buffered.
func Move(c net.Conn, to *rdma.Conn) net.Conn {
	conn := ConnOf(c)
	if conn == nil {
		return to
	}
	conn.socket.wire = to
	conn.socket.moved.Store(to)
	return c
}

// current returns what carries the bytes.
func (s *socket) current() net.Conn {
	if moved := s.moved.Load(); moved != nil {
		return moved
	}
	return s.Conn
}

func (s *socket) Close() error                       { return s.current().Close() }
func (s *socket) SetDeadline(t time.Time) error      { return s.current().SetDeadline(t) }
func (s *socket) SetReadDeadline(t time.Time) error  { return s.current().SetReadDeadline(t) }
func (s *socket) SetWriteDeadline(t time.Time) error { return s.current().SetWriteDeadline(t) }

// NewRDMA returns the RDMA host that belongs to n: the machine's, unless n has a method Adapters. n may be nil.
func NewRDMA(n Network, s rdma.Settings, warn rdma.Warn) (*rdma.Host, error) {
	if own, ok := n.(interface{ Adapters() *rdma.Adapters }); ok {
		return rdma.New(s, own.Adapters(), warn)
	}
	return rdma.New(s, nil, warn)
}
