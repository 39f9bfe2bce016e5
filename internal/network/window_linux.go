package network

import (
	"math"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// maxWindow is the largest window that TCP can announce.
	maxWindow = 1 << 30
	// minSegments is the smallest useful window. With less, the sender waits for delayed acknowledgements,
	// and only a timeout finds a lost segment.
	minSegments = 4
	// renewAfter is the number of received bytes after which a limit is set again. The kernel overwrites it
	// whenever it tunes the socket's buffer.
	renewAfter = 256 << 10
)

// ReceiveWindow limits TCP's receive window, and with it the bytes that the peer can have in the network's queues.
// Unlike a small socket buffer, that does not make the peer wait for this process, and it can be undone.
// One goroutine uses it at a time.
type ReceiveWindow struct {
	socket   syscall.RawConn // nil means the connection has none
	own      WindowLimiter   // nil unless the connection limits its window itself
	limit    uint32          // 0 means none
	received int             // bytes since the limit was last set
}

// WindowLimiter is a connection on a Network other than the machine's TCP stack, which has a receive window
// but no socket.
type WindowLimiter interface {
	LimitWindow(bytes int)
}

// NewReceiveWindow returns the window of a connection that has no limit yet. A limit has no effect
// if the connection is neither a socket nor a WindowLimiter.
func NewReceiveWindow(c net.Conn) ReceiveWindow {
	beneath := c
	if conn := ConnOf(c); conn != nil {
		beneath = conn.socket.current()
	}
	own, _ := beneath.(WindowLimiter)
	return ReceiveWindow{socket: rawSocket(c), own: own}
}

// SizeFor returns the window that carries a rate, in bytes a second, while up to queued bytes wait in the
// network's queues.
func (w *ReceiveWindow) SizeFor(rate, queued int64) uint32 {
	var path unix.TCPInfo
	w.control(func(fd int) {
		if info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			path = *info
		}
	})
	roundTrip := time.Duration(path.Min_rtt) * time.Microsecond
	size := math.Ceil(float64(rate)*roundTrip.Seconds()) + float64(queued)
	return max(uint32(min(size, maxWindow)), minSegments*path.Advmss)
}

// CanLimit reports whether a limit is safe. If it is not, Limit does nothing, and the peer should use a Pacer.
func (w *ReceiveWindow) CanLimit() bool { return w.socket == nil || kernelClampsSafely() }

// Limit sets the limit before a message of n bytes is received. A limit of 0 removes it.
// A connection that never has a limit makes no system calls.
func (w *ReceiveWindow) Limit(limit uint32, n int) {
	w.received += n
	if limit == w.limit && (limit == 0 || w.received < renewAfter) {
		return
	}
	if !w.CanLimit() {
		return
	}
	w.limit, w.received = limit, 0
	if limit == 0 || limit > maxWindow { // The socket's buffer then bounds the window, as it does by default.
		limit = maxWindow
	}
	if w.own != nil {
		w.own.LimitWindow(int(limit))
	}
	w.control(func(fd int) { _ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_WINDOW_CLAMP, int(limit)) })
}

// control calls f with the socket, if there is an open one. The connection works without a limit, so failures are ignored.
func (w *ReceiveWindow) control(f func(fd int)) {
	if w.socket != nil {
		_ = w.socket.Control(func(fd uintptr) { f(int(fd)) })
	}
}
