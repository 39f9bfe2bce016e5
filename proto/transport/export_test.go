package transport

import (
	"net"

	"strake/internal/network"
)

// NewStreamTCP is a TCP transport that treats its connections as plain streams.
func NewStreamTCP(policy network.Policy, s Settings) *TCP {
	t := NewTCP(policy, s)
	t.link = func(c net.Conn) link { return &stream{conn: c, closer: c} }
	return t
}

// CountAsSent makes a connection look as if it had carried more bytes.
func CountAsSent(c Conn, bytes int64) { c.(*conn).sent.Add(bytes) }
