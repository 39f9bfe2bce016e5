package transport

import (
	"context"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/network"
	"strake/proto/frame"
)

const (
	// maxConns is the default limit on a pool's connections. Half of it is enough for the built-in classes and for
	// pings to each of 1,000 servers.
	maxConns = 10240
	// connectWait is how long callers wait for an attempt to connect, from its start, and how long its TCP
	// connection may take. The attempt's handshakes go on without them.
	connectWait = 2 * time.Second
	// firstPause and longestPause bound the wait after failed attempts.
	firstPause   = 50 * time.Millisecond
	longestPause = 2 * time.Second
)

// PoolOptions configures a Pool. A field that is zero takes its default.
type PoolOptions struct {
	// Hello returns the hello for a new connection. It is called for each connection, so that a renewed token is
	// used.
	Hello func(addr string) frame.HelloBody
	// LaneHello, if set, is used in place of Hello.
	LaneHello func(addr string, lane Lane) frame.HelloBody
	// Most bounds the connections.
	Most int
}

// Pool keeps one connection for each address and lane. It connects on first use, and again after a connection has
// broken or was closed as idle. After a failed attempt it fails fast during an exponential backoff. It is safe for
// concurrent use.
type Pool struct {
	transport Transport
	options   PoolOptions
	dials     sync.WaitGroup // Add under mu

	mu     sync.Mutex
	lanes  map[laneKey]*lane // guarded by mu
	closed bool              // guarded by mu
}

// Lane distinguishes the connections to one address. Calls that must not wait behind each
// other's payloads use different lanes.
type Lane uint64

// Shared is the default lane.
const Shared Lane = 0

// laneKey identifies a connection.
type laneKey struct {
	addr string
	lane Lane
}

// lane holds one connection and its dial state. It is guarded by Pool.mu.
type lane struct {
	conn    Conn          // nil before the first success
	dialing chan struct{} // closed when the attempt in flight has ended; nil means none
	began   time.Time     // when the last attempt began
	cancel  func()        // ends the attempt
	err     error         // the error of the last attempt
	pause   time.Duration // the backoff after the last attempt
	retry   time.Time     // the earliest time for the next attempt
	used    time.Time

	replacement replacement
}

// NewPool returns an empty pool.
func NewPool(t Transport, o PoolOptions) *Pool {
	if o.Most <= 0 {
		o.Most = maxConns
	}
	if o.Hello == nil {
		o.Hello = func(string) frame.HelloBody { return frame.HelloBody{} }
	}
	if o.LaneHello == nil {
		o.LaneHello = func(addr string, _ Lane) frame.HelloBody { return o.Hello(addr) }
	}
	return &Pool{transport: t, options: o, lanes: map[laneKey]*lane{}}
}

// Get returns the shared connection of an address.
func (p *Pool) Get(ctx context.Context, addr string) (Conn, error) {
	return p.GetLane(ctx, addr, Shared)
}

// GetLane returns the connection of an address and lane. Lanes other than Shared may fill at most half of the
// pool.
//
// During the backoff after a failure, it returns Unavailable at once, with the cause. It returns Deadline at
// once while an attempt is older than connectWait, and Overloaded if the pool is full of connections in use. Other
// errors are Canceled, Closed, and the error with which the server refused the hello.
func (p *Pool) GetLane(ctx context.Context, addr string, lane Lane) (Conn, error) {
	for {
		p.mu.Lock()
		l, err := p.lane(laneKey{addr, lane})
		if err != nil {
			p.mu.Unlock()
			return nil, err
		}
		if l.conn != nil && l.conn.Err() == nil {
			p.refresh(l, laneKey{addr, lane})
			conn := l.conn
			p.mu.Unlock()
			touch(conn)
			return conn, nil
		}
		if l.dialing == nil && l.err != nil && l.used.Before(l.retry) && !retriesEarly(ctx, l.err) {
			defer p.mu.Unlock()
			return nil, errs.Wrap(l.err, "backing off after a failure")
		}
		p.dial(l, laneKey{addr, lane})
		dialing, deadline := l.dialing, l.began.Add(connectWait)
		p.mu.Unlock()
		select {
		case <-dialing:
		case <-time.After(time.Until(deadline)):
			return nil, network.StillConnecting(addr, connectWait)
		case <-ctx.Done():
			return nil, errs.Wrap(ctx.Err(), "connect to %s", addr)
		}
		if err := p.outcome(l); err != nil {
			return nil, err
		}
	}
}

// retriesEarly reports whether a caller may dial during a backoff. Repeating a timeout would only delay its error.
func retriesEarly(ctx context.Context, last error) bool {
	return network.IsLastResort(ctx) && errs.KindOf(last) != errs.Deadline
}

// lane finds or creates a lane. mu is held.
func (p *Pool) lane(key laneKey) (*lane, error) {
	if p.closed {
		return nil, errs.New(errs.Closed, "connect to "+key.addr, "the pool is closed")
	}
	l := p.lanes[key]
	if l == nil {
		most := p.options.Most
		if key.lane != Shared {
			most /= 2
		}
		if len(p.lanes) >= most && !p.evict() {
			return nil, errs.New(errs.Overloaded, "connect to "+key.addr, "%d connections are open", len(p.lanes))
		}
		l = &lane{}
		p.lanes[key] = l
	}
	l.used = time.Now()
	return l, nil
}

// evict removes the least recently used lane that has no working connection. Working connections close themselves
// when they are idle. mu is held.
func (p *Pool) evict() bool {
	var oldest laneKey
	var found *lane
	for key, l := range p.lanes {
		idle := l.dialing == nil && (l.conn == nil || l.conn.Err() != nil)
		if idle && (found == nil || l.used.Before(found.used)) {
			oldest, found = key, l
		}
	}
	if found == nil {
		return false
	}
	p.dropReplacement(found)
	delete(p.lanes, oldest)
	return true
}

// dial starts an attempt unless one is in flight. All callers that wait for the lane share it, so no caller's
// context cancels it. mu is held.
func (p *Pool) dial(l *lane, key laneKey) {
	if l.dialing != nil {
		return
	}
	p.dropReplacement(l)
	l.dialing, l.began = make(chan struct{}), time.Now()
	old := l.conn
	l.conn = nil
	ctx, cancel := context.WithTimeout(context.Background(), network.AttemptTimeout)
	l.cancel = cancel
	p.dials.Go(func() {
		defer cancel()
		if old != nil {
			old.Close() // it has failed: this only waits for its goroutines
		}
		conn, err := p.transport.Dial(ctx, key.addr, p.options.LaneHello(key.addr, key.lane))
		p.settle(l, conn, err)
	})
}

// settle records the result of an attempt.
func (p *Pool) settle(l *lane, conn Conn, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil && p.closed {
		p.closeLater(conn)
		conn, err = nil, errs.New(errs.Closed, "connect", "the pool is closed")
	}
	l.err = err
	if err != nil {
		l.pause = min(max(2*l.pause, firstPause), longestPause)
		l.retry = time.Now().Add(network.Jitter(l.pause))
	} else {
		l.conn, l.pause = conn, 0
	}
	close(l.dialing)
	l.dialing = nil
}

func (p *Pool) outcome(l *lane) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return l.err
}

// Reject closes a lane's connection because it leads to the wrong server. Callers get cause during a backoff, and the
// next attempt looks the address up again.
func (p *Pool) Reject(addr string, lane Lane, conn Conn, cause error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.lanes[laneKey{addr, lane}]
	if l == nil || l.conn != conn {
		return
	}
	p.dropReplacement(l)
	p.closeLater(conn)
	l.conn, l.err, l.retry = nil, cause, time.Now().Add(network.Jitter(longestPause))
}

// touch keeps an idle connection open for a caller that is about to use it.
func touch(c Conn) {
	if t, ok := c.(interface{ touch() }); ok {
		t.touch()
	}
}

// Len returns the number of lanes in the pool.
func (p *Pool) Len() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.lanes)
}

// Close closes all connections and waits for attempts in flight.
func (p *Pool) Close() {
	p.mu.Lock()
	p.closed = true
	lanes := p.lanes
	p.lanes = nil
	for _, l := range lanes {
		p.dropReplacement(l)
		if l.dialing != nil {
			l.cancel()
		}
	}
	p.mu.Unlock()
	p.dials.Wait()
	for _, l := range lanes {
		if l.conn != nil {
			l.conn.Close()
		}
	}
}

// Peek returns the connection of an address and lane if it currently works. It never waits or connects. Use it on
// the hot path, and Get elsewhere.
func (p *Pool) Peek(addr string, lane Lane) (Conn, bool) {
	p.mu.Lock()
	l := p.lanes[laneKey{addr, lane}]
	if l == nil || l.conn == nil || l.conn.Err() != nil {
		p.mu.Unlock()
		return nil, false
	}
	p.refresh(l, laneKey{addr, lane})
	conn := l.conn
	p.mu.Unlock()
	touch(conn)
	return conn, true
}
