package worker

import (
	"context"
	"io"
	"net"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/ctl/bench/cases"
	"strake/internal/errs"
	"strake/internal/network"
)

const (
	ceilingConns = 6
	// maxMessage is the largest message of a ceiling. A client requests at most one unit at a time from a server.
	maxMessage = cases.MiB
	// shortMessageBytes is the length of the message that travels in the opposite direction to the payload.
	shortMessageBytes = 16
)

// Ceiling describes the raw TCP exchange that a case is compared with. It uses up to six connections between
// two processes, with one goroutine at each end of a connection, one write and one read call per message, and
// no framing. The bytes that the case keeps in flight are spread over the connections in messages of at most
// 1 MiB. The sockets have the same options as strake's.
type Ceiling struct {
	Message int   // bytes
	Windows []int // messages in flight, by connection
	Write   bool  // payload goes to the peer
}

// CeilingOf returns the exchange that corresponds to a case run with the given number of clients.
func CeilingOf(c cases.Case, clients int) Ceiling {
	if c.Clients > 0 {
		clients = c.Clients
	}
	size := c.Block
	if c.Smallest > 0 {
		size = (c.Block + c.Smallest) / 2
	}
	message := min(size, maxMessage)
	messages := int(int64(clients*c.Depth) * size / message)
	out := Ceiling{Message: int(message), Write: c.Write}
	for i := range min(ceilingConns, messages) {
		out.Windows = append(out.Windows, (messages+ceilingConns-1-i)/ceilingConns)
	}
	return out
}

// toPeer and fromPeer return the lengths of the request and of the response.
func (c Ceiling) toPeer() int {
	if c.Write {
		return c.Message
	}
	return shortMessageBytes
}

func (c Ceiling) fromPeer() int {
	if c.Write {
		return shortMessageBytes
	}
	return c.Message
}

// peer is the server side of a ceiling. The caller must Close it.
type peer struct {
	listener net.Listener
	served   sync.WaitGroup

	mu    sync.Mutex
	conns []net.Conn // guarded by mu
}

func ServePeer(ctx context.Context, c Ceiling) (*peer, error) {
	l, err := network.Policy{}.Listen(ctx, "127.0.0.1:0")
	if err != nil {
		return nil, errs.As(err, errs.Unavailable, "listen for a ceiling")
	}
	p := &peer{listener: l}
	p.served.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			p.mu.Lock()
			p.conns = append(p.conns, conn)
			p.mu.Unlock()
			p.served.Go(func() { respond(conn, c) })
		}
	})
	return p, nil
}

func (p *peer) Address() string { return p.listener.Addr().String() }

func (p *peer) Close() {
	p.listener.Close()
	p.mu.Lock()
	for _, c := range p.conns {
		c.Close()
	}
	p.mu.Unlock()
	p.served.Wait()
}

// respond sends one response to each request until the connection ends.
func respond(conn net.Conn, c Ceiling) {
	defer conn.Close()
	in, out := make([]byte, c.toPeer()), make([]byte, c.fromPeer())
	for {
		if _, err := io.ReadFull(conn, in); err != nil {
			return
		}
		if _, err := conn.Write(out); err != nil {
			return
		}
	}
}

// exchange is the client side of a ceiling. It keeps each connection's window full for the given time.
func exchange(ctx context.Context, c Ceiling, address string, seconds float64) (*Measurement, error) {
	var conns []net.Conn
	defer func() {
		for _, conn := range conns {
			conn.Close()
		}
	}()
	for range c.Windows {
		conn, err := network.Policy{}.Dial(ctx, address)
		if err != nil {
			return nil, errs.As(err, errs.Unavailable, "connect for a ceiling")
		}
		conns = append(conns, conn)
	}
	r := NewRecorder(seconds)
	r.Start()
	end := r.begin.Add(time.Duration(seconds * float64(time.Second)))
	group, ctx := errgroup.WithContext(ctx)
	for i, conn := range conns {
		group.Go(func() error { return keepWindowFull(ctx, conn, c, c.Windows[i], r, end) })
	}
	if err := group.Wait(); err != nil {
		return nil, errs.As(err, errs.Unavailable, "exchange messages for a ceiling")
	}
	t, err := r.Measurement()
	return &t, err
}

// keepWindowFull keeps one connection's window full until end, then waits for the outstanding responses.
func keepWindowFull(ctx context.Context, conn net.Conn, c Ceiling, window int, r *recorder, end time.Time) error {
	out, in := make([]byte, c.toPeer()), make([]byte, c.fromPeer())
	began := make([]time.Time, 0, window) // send times of the messages in flight, oldest first
	send := func() error {
		began = append(began, time.Now())
		_, err := conn.Write(out)
		return err
	}
	for range window {
		if err := send(); err != nil {
			return err
		}
	}
	for len(began) > 0 {
		if _, err := io.ReadFull(conn, in); err != nil {
			return err
		}
		r.Add(began[0], c.Message)
		began = append(began[:0], began[1:]...)
		if time.Now().Before(end) && ctx.Err() == nil {
			if err := send(); err != nil {
				return err
			}
		}
	}
	return nil
}
