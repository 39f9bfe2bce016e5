package network

import (
	"context"
	"net"
)

// Network carries connections in place of the machine's TCP stack. Addresses are
// HOST:PORT. An implementation must be comparable and safe for concurrent use.
type Network interface {
	// Listen accepts connections at an address. Port 0 selects a free port.
	Listen(ctx context.Context, address string) (net.Listener, error)
	// Dial connects to a listener.
	Dial(ctx context.Context, address string) (net.Conn, error)
}
