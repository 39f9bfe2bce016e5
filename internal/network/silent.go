package network

import (
	"container/list"
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// maxSilent limits the connections of one listener that have sent nothing yet.
	maxSilent = 1024
	// firstByteTimeout is how long a connection may stay silent after it was accepted.
	firstByteTimeout = 10 * time.Second
)

// ListenForRequests is Listen for protocols in which the client speaks first. Accept
// returns only connections that have sent a byte. Silent ones are limited in number and in
// time, and the oldest is closed to make room for a new one, so port scanners and leaked
// sockets can neither lock clients out nor use up the process's descriptors.
func (p Policy) ListenForRequests(ctx context.Context, addr string) (net.Listener, error) {
	l, err := p.Listen(ctx, addr)
	if err != nil || p.Network != nil { // only a socket can be watched without reading from it
		return l, err
	}
	return newRequestListener(l, silentLimit()), nil
}

// silentLimit leaves most of the open-file limit to real work; a process has up to three
// such listeners.
func silentLimit() int {
	var files unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &files) != nil {
		return maxSilent
	}
	return int(min(max(files.Cur/16, 8), maxSilent))
}

// requestListener holds connections back until they are readable. It reads nothing, and
// returns the connections unwrapped.
type requestListener struct {
	net.Listener
	slots  chan struct{} // one for each connection that is held back
	ready  chan net.Conn
	closed chan struct{}
	start  sync.Once
	done   sync.WaitGroup

	mu      sync.Mutex
	silent  list.List // guarded by mu: of net.Conn, oldest first
	closing bool      // guarded by mu
}

func newRequestListener(l net.Listener, limit int) *requestListener {
	return &requestListener{Listener: l, slots: make(chan struct{}, limit), ready: make(chan net.Conn), closed: make(chan struct{})}
}

// Accept implements net.Listener.
func (l *requestListener) Accept() (net.Conn, error) {
	l.start.Do(func() { l.done.Go(l.run) })
	select {
	case c := <-l.ready:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close closes the listener and the connections that it holds back.
func (l *requestListener) Close() error {
	l.mu.Lock()
	if !l.closing {
		l.closing = true
		close(l.closed)
	}
	for e := l.silent.Front(); e != nil; e = e.Next() {
		expire(e)
	}
	l.mu.Unlock()
	err := l.Listener.Close()
	l.start.Do(func() {}) // no Accept may start run from here on
	l.done.Wait()
	return err
}

func (l *requestListener) run() {
	for {
		c, err := l.Listener.Accept()
		if err == nil {
			l.hold(c)
			continue
		}
		l.evict()
		select {
		case <-l.closed:
			return
		case <-time.After(acceptPause):
		}
	}
}

// hold passes c on once it is readable, or closes it.
func (l *requestListener) hold(c net.Conn) {
	if len(l.slots) == cap(l.slots) {
		l.evict()
	}
	l.slots <- struct{}{}
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.silent.PushBack(c)
	if c.SetReadDeadline(time.Now().Add(firstByteTimeout)) != nil || l.closing {
		expire(e)
	}
	l.done.Go(func() {
		defer func() { <-l.slots }()
		spoke := awaitByte(c)
		l.mu.Lock()
		l.silent.Remove(e)
		l.mu.Unlock()
		if spoke && c.SetReadDeadline(time.Time{}) == nil {
			select {
			case l.ready <- c:
				return
			case <-l.closed:
			}
		}
		c.Close()
	})
}

// evict ends the wait of the oldest silent connection.
func (l *requestListener) evict() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if e := l.silent.Front(); e != nil {
		l.silent.Remove(e)
		expire(e)
	}
}

func expire(e *list.Element) {
	_ = e.Value.(net.Conn).SetReadDeadline(time.Unix(1, 0)) // fails only on a closed connection
}

// awaitByte reports whether a byte arrives before c's read deadline. It looks once more
// after the deadline, so an eviction never hits a client whose request has arrived.
func awaitByte(c net.Conn) (arrived bool) {
	raw, err := c.(syscall.Conn).SyscallConn()
	if err != nil {
		return false
	}
	peek := func(fd uintptr) (done bool) {
		n, _, err := unix.Recvfrom(int(fd), make([]byte, 1), unix.MSG_PEEK|unix.MSG_DONTWAIT)
		arrived = n > 0
		return err != unix.EAGAIN
	}
	if err = raw.Read(peek); errors.Is(err, os.ErrDeadlineExceeded) {
		err = raw.Control(func(fd uintptr) { peek(fd) })
	}
	return arrived && err == nil
}
