package network

import (
	"cmp"
	"math"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// Pacer makes the kernel spread a connection's packets evenly, so that a large message is not sent as a
// burst at the link's speed. It stands in for a peer that cannot limit its ReceiveWindow. Unlike a window,
// it keeps a link's queue short only while the rates on that link add up to less than its speed. One
// goroutine uses it at a time.
type Pacer struct {
	socket syscall.RawConn // nil means the connection has none
	rate   uint32
}

// NewPacer returns the pacer of a connection that is not paced yet.
func NewPacer(c net.Conn) Pacer { return Pacer{socket: rawSocket(c)} }

// Pace sets the highest rate of sending, in KiB a second. A rate of 0 removes the limit.
func (p *Pacer) Pace(rate uint32) {
	if rate == p.rate || p.socket == nil {
		return
	}
	p.rate = rate
	bytes := cmp.Or(uint64(rate)<<10, math.MaxUint64)
	// The connection works without pacing, so failures are ignored.
	_ = p.socket.Control(func(fd uintptr) {
		_ = unix.SetsockoptUint64(int(fd), unix.SOL_SOCKET, unix.SO_MAX_PACING_RATE, bytes)
	})
}
