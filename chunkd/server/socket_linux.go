package server

import (
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"strake/internal/cpuyield"
	"strake/internal/network/rdma"
)

// This file reads and writes the data connections that a chunk server serves.
//
// Non-blocking socket reads and writes are raw system calls that bypass the Go scheduler. Notifying the scheduler
// would wake its monitor thread if the process was idle, as it is between two small requests. It would also let
// the scheduler take the processor away in the middle of a large copy. Waiting is left to the network poller.
// Streams other than sockets use their ordinary methods.

// maxPieces is how many buffers one system call takes (IOV_MAX).
const maxPieces = 1024

// rawSocket performs a connection's reads and writes. To set deadlines or to close it, use the connection
// itself. One goroutine may read and one may write at a time.
type rawSocket struct {
	nc    net.Conn
	raw   syscall.RawConn // nil means not a socket
	rdma  *rdma.Conn      // nil means not RDMA
	calls *atomic.Uint64  // counts the system calls of all sockets
	yield *cpuyield.Yielder

	// The call in progress in each direction.
	in, out  []byte
	pieces   net.Buffers
	vector   *vector
	read     moved
	written  moved
	readFn   func(fd uintptr) bool // created once, so that a call allocates nothing
	writeFn  func(fd uintptr) bool
	writevFn func(fd uintptr) bool
	onceFn   func(fd uintptr) bool
}

// moved is the result of a call.
type moved struct {
	n   int
	err error
}

// vector is the table of buffers of one system call. An idle connection has none.
type vector [maxPieces]unix.Iovec

var vectors = sync.Pool{New: func() any { return new(vector) }}

// newRawSocket returns a rawSocket that counts its system calls in calls. Long reads are split into steps, between
// which y may yield the CPU. y may be nil.
func newRawSocket(nc net.Conn, calls *atomic.Uint64, y *cpuyield.Yielder) *rawSocket {
	s := &rawSocket{nc: nc, calls: calls, yield: y}
	if c, ok := nc.(syscall.Conn); ok {
		s.raw, _ = c.SyscallConn()
	}
	s.rdma, _ = nc.(*rdma.Conn)
	s.readFn, s.writeFn, s.writevFn = s.tryRead, s.tryWrite, s.tryWritev
	s.onceFn = func(fd uintptr) bool { s.tryWritev(fd); return true }
	return s
}

// Read reads once, as net.Conn does.
func (s *rawSocket) Read(p []byte) (int, error) {
	if s.rdma != nil {
		n, err := s.rdma.Read(p[:s.yield.Limit(len(p))])
		s.yield.After(n)
		return n, err
	}
	if s.raw == nil || len(p) == 0 {
		return s.nc.Read(p)
	}
	s.in, s.read = p[:s.yield.Limit(len(p))], moved{}
	err := s.raw.Read(s.readFn)
	s.in = nil
	s.yield.After(s.read.n)
	switch {
	case err != nil:
		return 0, err
	case s.read.err != nil:
		return 0, s.read.err
	case s.read.n == 0:
		return 0, io.EOF
	}
	return s.read.n, nil
}

// tryRead returns false if there is nothing to read yet.
func (s *rawSocket) tryRead(fd uintptr) bool {
	s.calls.Add(1)
	n, errno := transfer(unix.SYS_READ, fd, unsafe.Pointer(unsafe.SliceData(s.in)), len(s.in))
	s.read = moved{n, asError(errno)}
	if n > 0 {
		annotateReceive(fd)
	}
	return errno != unix.EAGAIN
}

// Write writes all of p.
func (s *rawSocket) Write(p []byte) error {
	if s.raw == nil {
		_, err := s.nc.Write(p)
		return err
	}
	s.out, s.written = p, moved{}
	err := s.raw.Write(s.writeFn)
	s.out = nil
	if err != nil {
		return err
	}
	return s.written.err
}

// tryWrite returns false while the socket has no room for the rest.
func (s *rawSocket) tryWrite(fd uintptr) bool {
	annotateSend(fd)
	for len(s.out) > 0 {
		s.calls.Add(1)
		n, errno := transfer(unix.SYS_WRITE, fd, unsafe.Pointer(unsafe.SliceData(s.out)), len(s.out))
		if errno != 0 {
			s.written.err = asError(errno)
			return errno != unix.EAGAIN
		}
		s.out = s.out[n:]
	}
	s.written.err = nil
	return true
}

// Writev writes all pieces. It consumes the list.
func (s *rawSocket) Writev(pieces net.Buffers) error {
	if batching, ok := s.nc.(interface{ Writev(net.Buffers) error }); ok {
		return batching.Writev(pieces)
	}
	if s.raw == nil {
		_, err := pieces.WriteTo(s.nc)
		return err
	}
	if _, err := s.writev(pieces, s.writevFn); err != nil {
		return err
	}
	return s.written.err
}

// CanTry reports whether TryWritev can write anything.
func (s *rawSocket) CanTry() bool { return s.raw != nil || s.rdma != nil }

// TryWritev writes as much as the socket takes without waiting, and returns the rest of pieces. It returns
// no error, because the attempt to write the rest will report it.
func (s *rawSocket) TryWritev(pieces net.Buffers) net.Buffers {
	if s.rdma != nil {
		n, _ := s.rdma.TryWritev(pieces)
		return rdma.Skip(pieces, n)
	}
	if s.raw != nil {
		pieces, _ = s.writev(pieces, s.onceFn)
	}
	return pieces
}

func (s *rawSocket) writev(pieces net.Buffers, step func(fd uintptr) bool) (rest net.Buffers, err error) {
	s.pieces, s.vector, s.written = pieces, vectors.Get().(*vector), moved{}
	err = s.raw.Write(step)
	vectors.Put(s.vector)
	rest, s.pieces, s.vector = s.pieces, nil, nil
	return rest, err
}

func (s *rawSocket) tryWritev(fd uintptr) bool {
	annotateSend(fd)
	for len(s.pieces) > 0 {
		count := 0
		for _, p := range s.pieces[:min(len(s.pieces), maxPieces)] {
			if len(p) > 0 {
				s.vector[count].Base = unsafe.SliceData(p)
				s.vector[count].SetLen(len(p))
				count++
			}
		}
		s.calls.Add(1)
		n, errno := transfer(unix.SYS_WRITEV, fd, unsafe.Pointer(s.vector), count)
		clear(s.vector[:count]) // drop the references to the caller's memory
		if errno != 0 {
			s.written.err = asError(errno)
			return errno != unix.EAGAIN
		}
		s.advance(n)
	}
	s.written.err = nil
	return true
}

// advance removes n written bytes, and any empty pieces, from the front of the list.
func (s *rawSocket) advance(n int) {
	for len(s.pieces) > 0 && n >= len(s.pieces[0]) {
		n -= len(s.pieces[0])
		s.pieces[0] = nil
		s.pieces = s.pieces[1:]
	}
	if n > 0 {
		s.pieces[0] = s.pieces[0][n:]
	}
}

// transfer makes one system call on a non-blocking socket.
func transfer(trap, fd uintptr, p unsafe.Pointer, n int) (int, syscall.Errno) {
	for {
		moved, _, errno := unix.RawSyscall(trap, fd, uintptr(p), uintptr(n))
		if errno != unix.EINTR {
			return int(moved), errno
		}
	}
}

func asError(errno syscall.Errno) error {
	if errno == 0 {
		return nil
	}
	return errno
}
