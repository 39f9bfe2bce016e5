package server

import (
	"errors"
	"io"
	"net"
	"os"
	"sync/atomic"
	"time"

	"strake/internal/errs"
	"strake/proto/frame"
)

const (
	// smallLen is the size of each connection's built-in buffer, enough for one small request at a time.
	smallLen = 512
	// receiveStep bounds one read of a large payload to fit the CPU cache. See request.checksumBlocks.
	receiveStep = 256 << 10
	// linger is how long an idle connection keeps a pooled buffer.
	linger = time.Second
)

var (
	errIdle     = errors.New("idle for too long")
	errDraining = errors.New("the server is shutting down")
)

// input is a connection's buffered reader, designed to hold little memory while idle. It reads into a small
// array until that overflows, then into a pooled buffer, which it releases after being idle for linger. Only
// the connection's goroutine uses it, except that any goroutine may call stop.
type input struct {
	nc       net.Conn
	sock     *rawSocket // over nc
	pool     *buffers
	copied   *atomic.Uint64 // payload bytes copied out of the buffer; shared by all connections
	idle     time.Duration
	stopping atomic.Bool

	small       [smallLen]byte
	big         *buffer // nil means that small is in use
	r, w        int     // buf()[r:w] is received but not consumed
	noReadAhead bool    // read only what is needed, to keep a large payload out of the buffer
	received    time.Time
	deadline    time.Time
}

func (in *input) buf() []byte {
	if in.big != nil {
		return in.big.bytes
	}
	return in.small[:]
}

// buffered returns the bytes received but not consumed. They are valid until the next call to need.
func (in *input) buffered() []byte { return in.buf()[in.r:in.w] }

// consume drops the first n buffered bytes.
func (in *input) consume(n int) {
	in.r += n
	if in.r == in.w {
		in.r, in.w = 0, 0
	}
}

// need reads until at least n bytes are buffered. n must not exceed the size of a frame's header and meta. It
// returns io.EOF only if the buffer is empty.
func (in *input) need(n int) error {
	for in.w-in.r < n {
		in.makeRoom(n)
		end := len(in.buf())
		if in.noReadAhead {
			end = min(end, max(in.r+n, smallLen))
		}
		if err := in.fill(end); err != nil {
			return err
		}
	}
	return nil
}

// makeRoom ensures space for n bytes starting at r. It switches to a pooled buffer if the small one is full.
func (in *input) makeRoom(n int) {
	room := len(in.buf())
	if n > room || in.big == nil && in.w == room {
		next := in.pool.get(n)
		in.w = copy(next.bytes, in.buffered())
		in.pool.put(in.big)
		in.r, in.big = 0, next
	} else if in.r+n > room || in.w == room {
		in.w = copy(in.buf(), in.buffered())
		in.r = 0
	}
}

// fill reads once into the buffer, up to offset end. If idle, it may release the pooled buffer instead.
func (in *input) fill(end int) error {
	limit := in.idle
	if in.big != nil && in.w == in.r {
		limit = min(linger, limit)
	}
	n, err := in.read(in.buf()[in.w:end], limit)
	in.w += n
	if n > 0 {
		return nil
	}
	return in.handleReadError(err)
}

// read reads from the socket once, with limit as the timeout, and records the time of receipt.
func (in *input) read(p []byte, limit time.Duration) (int, error) {
	in.arm(limit)
	n, err := in.sock.Read(p)
	in.received = time.Now()
	return n, err
}

// handleReadError returns the error that a failed read means for the connection. After a timeout with an empty
// pooled buffer, it releases the buffer and returns nil, so that the caller keeps waiting.
func (in *input) handleReadError(err error) error {
	switch {
	case err == io.EOF && in.w > in.r:
		return io.ErrUnexpectedEOF
	case !errors.Is(err, os.ErrDeadlineExceeded):
		return err
	case in.stopping.Load():
		return errDraining
	case in.big != nil && in.w == in.r:
		in.pool.put(in.big)
		in.big, in.r, in.w = nil, 0, 0
		return nil
	}
	return errIdle
}

// arm keeps the read deadline between limit/2 and limit from now, because moving it on every read is costly.
// It counts from now rather than from the last read. This goroutine may since have waited for something else,
// usually admission, and that is not idle time of the peer.
func (in *input) arm(limit time.Duration) {
	now := time.Now()
	if left := in.deadline.Sub(now); left < limit/2 || left > limit {
		in.deadline = now.Add(limit)
		in.nc.SetReadDeadline(in.deadline)
		if in.stopping.Load() {
			in.nc.SetReadDeadline(now)
		}
	}
}

// stop makes a blocked read, or the next one, fail with errDraining.
func (in *input) stop() {
	in.stopping.Store(true)
	in.nc.SetReadDeadline(time.Unix(1, 0))
}

// readFull fills p from the buffer and then directly from the socket. After each step it calls grown with the
// prefix of p that is filled.
func (in *input) readFull(p []byte, grown func(p []byte)) error {
	n := copy(p, in.buffered())
	in.copied.Add(uint64(n))
	in.consume(n)
	grown(p[:n])
	for n < len(p) {
		m, err := in.read(p[n:min(len(p), n+receiveStep)], in.idle)
		n += m
		grown(p[:n])
		if m == 0 && err != nil {
			if err == io.EOF {
				return io.ErrUnexpectedEOF
			}
			if errors.Is(err, os.ErrDeadlineExceeded) && in.stopping.Load() {
				return errDraining
			}
			return err
		}
	}
	return nil
}

// skip discards the n payload bytes of a refused request.
func (in *input) skip(n int) error {
	for n > 0 {
		m := min(n, len(in.buffered()))
		if m == 0 {
			if err := in.need(1); err != nil {
				return noEOF(err)
			}
			continue
		}
		in.consume(m)
		n -= m
	}
	return nil
}

// complete reports whether the next request is fully buffered, including its payload, or has a bad header.
func (in *input) complete() bool {
	b := in.buffered()
	if len(b) < frame.HeaderLen {
		return false
	}
	h, err := frame.DecodeRequest(b)
	return err != nil || frame.HeaderLen+h.Meta+h.Payload <= len(b)
}

// release returns the pooled buffer when the connection ends.
func (in *input) release() {
	in.pool.put(in.big)
	in.big, in.r, in.w = nil, 0, 0
}

func noEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// isMalformed reports whether err is due to a bad or truncated frame rather than a network failure.
func isMalformed(err error) bool {
	k := errs.KindOf(err)
	return k == errs.Corrupt || k == errs.TooLarge || k == errs.Version || errors.Is(err, io.ErrUnexpectedEOF)
}
