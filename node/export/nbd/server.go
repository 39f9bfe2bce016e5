package nbd

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"

	"strake/node/export"
)

const (
	// handshakeTimeout bounds negotiation, so that unresponsive connections do not pile up.
	handshakeTimeout = 10 * time.Second
	// acceptPause is the wait after a failed accept, for example at the open-file limit.
	acceptPause = 100 * time.Millisecond
	// refreshTimeout bounds the lookup of a disk's size for a new connection.
	refreshTimeout = time.Second
)

// Server serves a set of disks. Safe for concurrent use.
type Server struct {
	// Guard may be replaced before the first connection. The default serves anyone.
	Guard Guard

	log     *slog.Logger
	buffers buffers

	mu      sync.Mutex
	exports exports        // guarded by mu
	users   map[string]int // guarded by mu: connections, by disk
}

// NewServer returns a server that exports each disk under its name. A single disk is
// also the default export, whose name is empty. log may be nil.
func NewServer(disks []export.Disk, log *slog.Logger) *Server {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	s := &Server{Guard: unguarded{}, exports: newExports(disks), users: map[string]int{}, log: log}
	if len(disks) == 1 {
		s.exports.byName[""] = disks[0]
	}
	return s
}

// Serve accepts connections until ctx ends or l is closed. It then closes l and the
// connections, and returns when their requests have ended.
func (s *Server) Serve(ctx context.Context, l net.Listener) {
	var conns sync.WaitGroup
	defer conns.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { l.Close() })
	for {
		c, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			s.log.Warn("accept failed", "err", err)
			time.Sleep(acceptPause)
			continue
		}
		conns.Go(func() {
			if err := s.ServeConn(ctx, c); err != nil && ctx.Err() == nil {
				s.log.Warn("connection ended", "peer", c.RemoteAddr(), "err", err)
			}
		})
	}
}

// ServeConn negotiates with one client and serves it until it disconnects or ctx ends.
// It closes c.
func (s *Server) ServeConn(ctx context.Context, c net.Conn) error {
	defer c.Close()
	c.SetDeadline(time.Now().Add(handshakeTimeout))
	stop := context.AfterFunc(ctx, func() { c.Close() })
	h := handshake{server: s, conn: c, exports: s.offer()}
	err := h.run(ctx)
	stop()
	if h.disk != nil {
		s.count(1, h.disk)
		defer s.count(-1, h.disk)
	}
	s.count(-1, h.exports.disks...)
	if err == nil && h.disk != nil {
		c.SetDeadline(time.Time{})
		h.announce(ctx)
		err = s.transmit(ctx, s.Guard.Admit(h.conn), h.agreement)
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}
