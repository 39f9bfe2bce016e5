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
