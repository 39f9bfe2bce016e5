package hardware

import (
	"net"
	"slices"
	"sync/atomic"
	"time"
)

// maxQueuedPieces bounds the pieces that one connection has in a link's queue and in its receive buffer.
const maxQueuedPieces = 256

// queuedConn is one end of a connection whose peer keeps a whole window in the link's queue. Faults do not affect it.
// One goroutine queues what the peer has written, and another passes it to the reader when it arrives. Close ends both.
type queuedConn struct {
	*conn
	maxWindow        int
	window, inFlight atomic.Int64
	// acknowledged signals that inFlight has fallen.
	acknowledged chan struct{}
	arrived      net.Conn
}

type queuedPiece struct {
	bytes   []byte
	arrival time.Time
}

func newQueuedConn(c *conn, maxWindow int) *queuedConn {
	reader, writer := net.Pipe()
	q := &queuedConn{conn: c, maxWindow: maxWindow, acknowledged: make(chan struct{}, 1), arrived: reader}
	q.LimitWindow(maxWindow)
	pieces := make(chan queuedPiece, maxQueuedPieces)
	go q.enqueue(pieces)
	go q.deliver(pieces, writer)
	return q
}

// LimitWindow implements network.WindowLimiter.
func (q *queuedConn) LimitWindow(bytes int) { q.window.Store(int64(min(bytes, q.maxWindow))) }

func (q *queuedConn) enqueue(pieces chan<- queuedPiece) {
	defer close(pieces)
	buffer := make([]byte, largestPiece)
	for {
		// TCP avoids tiny segments too.
		window := q.window.Load()
		size := min(max(window/4, 1), largestPiece)
		if q.inFlight.Load()+size > window {
			<-q.acknowledged
			continue
		}
		n, err := q.Conn.Read(buffer[:size])
		if err != nil {
			return
		}
		q.inFlight.Add(int64(n))
		delay := q.reserve(n)
		time.AfterFunc(delay, func() { q.acknowledge(n) })
		pieces <- queuedPiece{slices.Clone(buffer[:n]), time.Now().Add(delay)}
	}
}

func (q *queuedConn) acknowledge(n int) {
	q.inFlight.Add(-int64(n))
	select {
	case q.acknowledged <- struct{}{}:
	default:
	}
}

func (q *queuedConn) deliver(pieces <-chan queuedPiece, to net.Conn) {
	defer to.Close()
	for piece := range pieces {
		time.Sleep(time.Until(piece.arrival))
		_, _ = to.Write(piece.bytes) // It fails only after Close.
	}
}

func (q *queuedConn) Read(p []byte) (int, error) { return q.arrived.Read(p) }

// Write also ends a pending Read if it fails, for the same reason as conn.Write.
func (q *queuedConn) Write(p []byte) (int, error) {
	n, err := q.conn.Write(p)
	if err != nil {
		q.arrived.Close()
	}
	return n, err
}

func (q *queuedConn) SetReadDeadline(t time.Time) error { return q.arrived.SetReadDeadline(t) }

// SetDeadline concerns only reads, because a write never blocks.
func (q *queuedConn) SetDeadline(t time.Time) error { return q.SetReadDeadline(t) }

func (q *queuedConn) Close() error {
	q.arrived.Close()
	return q.conn.Close()
}
