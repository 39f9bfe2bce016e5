package network

import (
	"context"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// A connection ends when its peer has acknowledged nothing for this long. A machine that
// is gone sends no reset, and the kernel's own timeout is about 15 minutes.
const (
	ackTimeout = 5 * time.Second
	// controlAckTimeout is for calls to the metadata service. It is well below the 6 s after
	// which a session ends, so that a client can retry in time, and above two probe
	// intervals, so that one lost probe does not end a connection.
	controlAckTimeout = 2500 * time.Millisecond
)

// tcp is the machine's TCP stack.
type tcp struct{ timeout time.Duration }

func (t tcp) Listen(ctx context.Context, address string) (net.Listener, error) {
	return (&net.ListenConfig{Control: prepare(t.timeout), KeepAliveConfig: probes(t.timeout)}).Listen(ctx, "tcp", address)
}

func (t tcp) Dial(ctx context.Context, address string) (net.Conn, error) {
	return (&net.Dialer{Control: prepare(t.timeout), KeepAliveConfig: probes(t.timeout)}).DialContext(ctx, "tcp", address)
}

// probes detect a peer that acknowledged a request and then vanished. The kernel checks
// the timeout whenever a probe is due, so at least two probes must fit into it.
func probes(timeout time.Duration) net.KeepAliveConfig {
	return net.KeepAliveConfig{Enable: true, Idle: (timeout / 2).Truncate(time.Second), Interval: time.Second}
}

// prepare sets a socket's timeout and congestion control. Accepted sockets inherit both.
func prepare(timeout time.Duration) func(network, address string, c syscall.RawConn) error {
	return func(_, _ string, c syscall.RawConn) error {
		var failed error
		err := c.Control(func(fd uintptr) {
			avoidBBR(int(fd))
			failed = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(timeout/time.Millisecond))
		})
		if err != nil {
			return err
		}
		return failed
	}
}

// rawSocket returns the socket beneath a connection, or nil if it has none.
func rawSocket(c net.Conn) (socket syscall.RawConn) {
	if s, ok := Raw(c).(syscall.Conn); ok {
		socket, _ = s.SyscallConn()
	}
	return socket
}
