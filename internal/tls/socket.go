package tls

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// How long a connection lives whose peer acknowledges nothing of what was sent. A
// peer that lost its address, or whose machine is gone, sends no reset; without this
// a connection to it would take the kernel a quarter of an hour to end, and whatever
// waits on it as long.
const (
	silence = 5 * time.Second
	// controlSilence is for calls to the metadata service. It is well below the 6 s after
	// which a session ends, so that a client can retry in time, and above two probe
	// intervals, so that one lost probe does not end a connection.
	controlSilence = 2500 * time.Millisecond
)

// probes make the kernel ask after a peer from which nothing is awaited but an answer:
// silence counts what was sent and not acknowledged, and a request may have been
// acknowledged by a machine that is gone now. The kernel checks the timeout whenever
// a probe is due, so at least two probes must fit into it.
func probes(silence time.Duration) net.KeepAliveConfig {
	return net.KeepAliveConfig{Enable: true, Idle: (silence / 2).Truncate(time.Second), Interval: time.Second}
}

// prepare bounds the silence of a socket and chooses its congestion control; what is
// accepted from a listening one inherits both.
func prepare(silence time.Duration) func(network, address string, c syscall.RawConn) error {
	return func(_, _ string, c syscall.RawConn) error {
		var failed error
		err := c.Control(func(fd uintptr) {
			unpace(int(fd))
			failed = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(silence/time.Millisecond))
		})
		if err != nil {
			return err
		}
		return failed
	}
}
