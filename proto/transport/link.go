package transport

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"time"

	"strake/internal/cpuyield"
	"strake/internal/network"
	"strake/internal/network/rdma"
)

// errAgain means that the socket currently has no room, or no bytes to read. It is a temporary net.Error, so
// crypto/tls can be called again after it.
var errAgain error = syscall.EAGAIN

// errWoken ends a receive after a call of wake.
var errWoken = errors.New("woken")

// link is a byte stream whose transfers never block while they hold a caller's buffer. send and receive do the
// waiting, without any lock, and run a step when the stream may be ready. This lets Cancel take buffers back at
// once. One goroutine may send and one may receive at a time.
type link interface {
	// send runs step until it returns true. After each false it waits for room.
	send(step func() bool) error
	// writev writes as much as fits, or returns errAgain if nothing does. It is called inside a step.
	writev(pieces [][]byte) (int, error)
	// pending reports whether writev has taken bytes that another writev must pass on.
	pending() bool
	// direct reports whether send returns without waiting when step's first run
	// returns true.
	direct() bool
	// receive runs step until it returns true. After each false it waits for bytes. It may return errWoken early,
	// which changes no state.
	receive(step func() bool) error
	// wake interrupts a blocked receive, or else the next one.
	wake()
	// readv reads the available bytes. It returns errAgain if there are none, and io.EOF at the end. It is called
	// inside a step.
	readv(pieces [][]byte) (int, error)
	// Close ends both directions and wakes waiting goroutines.
	Close() error
}

// newLink returns a link that does I/O directly for sockets and RDMA, and through buffers for other streams.
func newLink(c net.Conn, y *cpuyield.Yielder) link {
	raw := network.Raw(c)
	var l link = &stream{conn: raw, closer: c}
	if s, ok := raw.(syscall.Conn); ok {
		if direct, err := newSocket(c, s, y); err == nil {
			l = direct
		}
	}
	if moved, ok := raw.(*rdma.Conn); ok {
		l = &rdmaLink{moved, c, y}
	}
	if network.Encrypted(c) && !network.Cleartext(c) {
		return newTLSLink(l, c)
	}
	return l
}

// streamBuffer is how many bytes a stream transfers at once.
const streamBuffer = 64 << 10

// stream is a link over any net.Conn. It waits in blocking calls on its own
// buffers and copies between these and the caller's.
type stream struct {
	conn     net.Conn
	closer   io.Closer // the connection that wraps conn
	out      []byte    // written by send
	in       []byte    // read by receive; in[at:] is unread
	at       int
	inBuffer []byte
}

func (s *stream) direct() bool  { return false }
func (s *stream) pending() bool { return false }

// send writes out the buffer after each step except the last. The last step leaves the buffer empty, and another
// goroutine may send as soon as it ends.
func (s *stream) send(step func() bool) error {
	for !step() {
		if _, err := s.conn.Write(s.out); err != nil {
			return err
		}
		s.out = s.out[:0]
	}
	return nil
}

func (s *stream) writev(pieces [][]byte) (int, error) {
	before := len(s.out)
	for _, p := range pieces {
		p = p[:min(len(p), streamBuffer-len(s.out))]
		s.out = append(s.out, p...)
	}
	if len(s.out) == before {
		return 0, errAgain
	}
	return len(s.out) - before, nil
}

func (s *stream) receive(step func() bool) error {
	if s.inBuffer == nil {
		s.inBuffer = make([]byte, streamBuffer)
	}
	for !step() {
		n, err := s.conn.Read(s.inBuffer)
		if n == 0 && err != nil {
			return clearWake(s.conn, err)
		}
		s.in, s.at = s.inBuffer[:n], 0
	}
	return nil
}

func (s *stream) readv(pieces [][]byte) (n int, err error) {
	for _, p := range pieces {
		m := copy(p, s.in[s.at:])
		s.at += m
		n += m
	}
	if n == 0 {
		return 0, errAgain
	}
	return n, nil
}

func (s *stream) wake() { wake(s.conn) }

func (s *stream) Close() error { return s.closer.Close() }

// wake interrupts reads by setting a deadline in the past. clearWake clears the deadline once it has interrupted a
// read.
func wake(c net.Conn) { _ = c.SetReadDeadline(time.Unix(1, 0)) } // fails when it is closed

func clearWake(c net.Conn, err error) error {
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}
	if err := c.SetReadDeadline(time.Time{}); err != nil {
		return err
	}
	return errWoken
}
