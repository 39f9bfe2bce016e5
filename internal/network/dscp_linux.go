package network

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// ecnBits is the width of the field that follows the DSCP in an IP header. TCP manages it.
const ecnBits = 2

// Marker sets the DSCP of the packets that a connection sends. One goroutine uses it at a time.
type Marker struct {
	socket syscall.RawConn // nil means the connection has none
	dscp   uint8
}

// NewMarker returns a marker for a connection that is not marked yet. The marker does nothing
// if the connection is not a socket.
func NewMarker(c net.Conn) Marker { return Marker{socket: rawSocket(c)} }

// Mark marks all further packets. It makes system calls only if the value has changed.
func (m *Marker) Mark(dscp uint8) {
	if dscp == m.dscp {
		return
	}
	m.dscp = dscp
	if m.socket == nil {
		return
	}
	// An IPv6 socket may carry IPv4, so it needs both options. An IPv4 socket refuses the second.
	// Any other failure leaves the packets unmarked, which is no reason to end the connection.
	_ = m.socket.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_TOS, int(dscp)<<ecnBits)
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_TCLASS, int(dscp)<<ecnBits)
	})
}

// DSCP returns the value that was last set.
func (m *Marker) DSCP() uint8 { return m.dscp }
