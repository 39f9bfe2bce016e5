package peers

import (
	"cmp"
	"context"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"strake/client/internal/session"
	"strake/internal/cpuyield"
	"strake/internal/erasure"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/internal/task"
	"strake/proto/frame"
	"strake/proto/stripe/build"
	"strake/proto/transport"
)

const (
	// windowRetry is the delay before a call is submitted again to a full connection. The delay grows by windowRetry
	// every 50 attempts, because a slow link can keep many calls waiting for a long time.
	windowRetry = 500 * time.Microsecond
)

// Peers sends requests to the chunk servers of one cell. It is safe for concurrent use.
type Peers struct {
	Session *session.Session
	Coders  *erasure.Set
	Builder *build.Builder
	Health  *Health

	pool     Pool
	bulk     []Pool // further connections, for large reads and fast writers
	overflow Pool   // a connection for each class, for the lanes that do not fit into pool
	limits   limits
	refusals sync.Map     // by server: why the last attempt to connect failed
	uploads  sync.Map     // by server: its *upload
	tasks    task.Scope   // calls that wait for a connection, pings and read-ahead
	readAt   atomic.Int64 // Unix ns: when a server last reported foreground reads

	// fastLinks is set if the last connection that was evaluated may have been limited by a CPU core.
	fastLinks atomic.Bool
}

// Target is a server, and one of its segments by which a new address can be looked up.
type Target struct {
	Server  layout.ServerID
	Segment layout.SegmentID
	Device  layout.DeviceID
}

// New returns Peers that connect over t on first use.
func New(s *session.Session, t transport.Transport, y *cpuyield.Yielder) *Peers {
	hello := func(_ string, lane transport.Lane) frame.HelloBody {
		return frame.HelloBody{Cell: s.Cell(), Job: jobOf(lane), Class: classOf(lane), Tenant: tenantOf(lane)}
	}
	options := transport.PoolOptions{LaneHello: hello}
	p := NewWith(s, transport.NewPool(t, options), &erasure.Set{}, y)
	p.overflow = transport.NewPool(t, options)
	for range extraConnections {
		p.bulk = append(p.bulk, transport.NewPool(t, options))
	}
	return p
}

// Pool holds connections by address and lane, as transport.Pool does.
type Pool interface {
	Peek(addr string, lane transport.Lane) (transport.Conn, bool)
	GetLane(ctx context.Context, addr string, lane transport.Lane) (transport.Conn, error)
	Reject(addr string, lane transport.Lane, conn transport.Conn, cause error)
	Close()
}

// NewWith returns Peers that use the given connections and coders.
func NewWith(s *session.Session, pool Pool, coders *erasure.Set, y *cpuyield.Yielder) *Peers {
	p := &Peers{Session: s, Coders: coders, Builder: build.New(coders), Health: NewHealth(),
		pool: pool, tasks: task.Scope{RT: s.RT}}
	p.Builder.Yield = y
	return p
}

// Go runs f in the background, and Close waits for it. It returns false after Close.
func (s *Peers) Go(f func()) bool { return s.tasks.Go(f) }

// Close closes all connections. The caller has canceled the session's context.
func (s *Peers) Close() {
	s.pool.Close()
	if s.overflow != nil {
		s.overflow.Close()
	}
	for _, pool := range s.bulk {
		pool.Close()
	}
	s.tasks.Close()
}

// readersFor is how long a server's report of foreground reads is valid.
const readersFor = time.Second

// OthersReading reports whether recent replies to background requests mention foreground
// reads.
func (s *Peers) OthersReading(now time.Time) bool {
	return now.UnixNano()-s.readAt.Load() < int64(readersFor)
}

// Submit sends an append or a sync without blocking. call.Done runs exactly once, even if
// the server is unreachable, and may run before Submit returns. If there is no connection
// or no room in its window, a background task waits for it until ctx ends.
func (s *Peers) Submit(ctx context.Context, t Target, call *transport.Call) {
	if conn := s.forWrite(t, LaneOf(&call.Request)); conn != nil && s.sendWrite(conn, t, call) == nil {
		return
	}
	fail := func(err error) {
		call.Err = err
		call.Done(call)
	}
	if !s.Go(func() {
		if err := s.deliverWrite(ctx, t, call); err != nil {
			fail(err)
		}
	}) {
		fail(errs.New(errs.Closed, "", "the cell is closed"))
	}
}

// Deliver waits for a connection, its block token and room in its window, and calls submit.
func (s *Peers) Deliver(ctx context.Context, t Target, lane transport.Lane, submit func(transport.Conn) error) error {
	conn, err := s.connect(ctx, t, lane)
	if err != nil {
		return err
	}
	return s.deliverOn(ctx, conn, t, submit)
}

// deliverOn is Deliver for a connection that is open.
func (s *Peers) deliverOn(ctx context.Context, conn transport.Conn, t Target, submit func(transport.Conn) error) error {
	for try := 0; ; try++ {
		err := submit(conn)
		if missing, ok := err.(errNotPresented); ok {
			if err = s.present(ctx, conn, t.Segment, missing.write); err == nil {
				continue
			}
		}
		if errs.KindOf(err) != errs.Overloaded {
			return err
		}
		_ = s.Session.RT.Sleep(ctx, windowRetry*time.Duration(1+min(try/50, 50)))
		if ctx.Err() != nil {
			return errs.Wrap(ctx.Err(), "wait for capacity on the connection to server %d", t.Server)
		}
	}
}

// LaneOf gives each tenant, job and class its own connections. A read must not queue behind the
// payload of its process's checkpoint, and a server stops reading from a connection when it has no room for
// that connection's writes. Connections open on first use.
func LaneOf(r *frame.Request) transport.Lane {
	if r.Job != 0 { // a job's ID already depends on its tenant
		return transport.Lane(r.Job) | transport.Lane(r.Class)
	}
	tenant := cmp.Or(r.Tenant, layout.DefaultTenantID)
	if tenant == layout.DefaultTenantID && r.Class == layout.ClassTraining {
		return transport.Shared
	}
	return transport.Lane(tenant)<<8 | transport.Lane(r.Class)
}

// jobOf returns the job whose requests a lane carries, or 0.
func jobOf(lane transport.Lane) qos.JobID {
	if lane&qos.JobBit == 0 {
		return 0
	}
	return qos.JobID(lane &^ 0xff)
}

// tenantOf returns the tenant whose requests a lane carries, or 0 if the lane does not say.
func tenantOf(lane transport.Lane) layout.TenantID {
	switch {
	case lane == transport.Shared:
		return layout.DefaultTenantID
	case jobOf(lane) != 0:
		return 0
	}
	return layout.TenantID(lane >> 8)
}

// classOf returns the class whose requests a lane carries.
func classOf(lane transport.Lane) layout.Class {
	if lane == transport.Shared {
		return layout.ClassTraining
	}
	return layout.Class(lane & 0xff)
}

// pingLane carries only pings, so that they never queue behind payload.
const pingLane transport.Lane = 1

// Peek returns a server's connection for a lane if it is open, and otherwise nil.
func (s *Peers) Peek(server layout.ServerID, lane transport.Lane) transport.Conn {
	return s.peekIn(s.pool, server, lane)
}

func (s *Peers) peekIn(pool Pool, server layout.ServerID, lane transport.Lane) transport.Conn {
	a, ok := s.Session.Places.Address(server)
	if !ok {
		return nil
	}
	conn, ok := pool.Peek(a.Data, lane)
	if !ok || conn.Peer().Server != server {
		return nil
	}
	return conn
}

// connect returns a connection to a server. If that fails, or another server answers, it
// checks whether the address has changed.
func (s *Peers) connect(ctx context.Context, t Target, lane transport.Lane) (transport.Conn, error) {
	conn, err := s.dial(ctx, t.Server, lane)
	if err != nil && ctx.Err() == nil && s.Session.Places.Moved(ctx, t.Server, t.Segment) {
		conn, err = s.dial(ctx, t.Server, lane)
	}
	if err == nil {
		s.refusals.Delete(t.Server)
	} else if ctx.Err() == nil {
		s.refusals.Store(t.Server, err)
	}
	return conn, errs.Wrap(err, "server %d", t.Server)
}

// ConnectError returns why the last attempt to connect to a server failed, or nil.
func (s *Peers) ConnectError(server layout.ServerID) error {
	last, _ := s.refusals.Load(server)
	err, _ := last.(error)
	return err
}

// dial returns a lane's connection. If the pool is full, it returns a connection that the lane's whole
// class shares.
func (s *Peers) dial(ctx context.Context, server layout.ServerID, lane transport.Lane) (transport.Conn, error) {
	a, ok := s.Session.Places.Address(server)
	if !ok {
		return nil, errs.New(errs.Unavailable, "", "no address is known")
	}
	pool := s.pool
	conn, err := pool.GetLane(ctx, a.Data, lane)
	if errs.KindOf(err) == errs.Overloaded && s.overflow != nil {
		pool, lane = s.overflow, LaneOf(&frame.Request{Class: classOf(lane)})
		conn, err = pool.GetLane(ctx, a.Data, lane)
	}
	if errs.KindOf(err) == errs.WrongCell {
		return nil, errs.New(errs.Unavailable, "", "a server of another cell answers at %s", a.Data)
	}
	if errs.KindOf(err) == errs.Unauthenticated { // its certificate is bad, but other servers may work
		return nil, errs.As(err, errs.Unavailable, "")
	}
	if err != nil {
		return nil, err
	}
	other := conn.Peer().Server
	if other == server {
		return conn, nil
	}
	err = errs.New(errs.Unavailable, "", "server %d answers at %s", other, a.Data)
	if s.mayBeStale(a.Data, other) {
		pool.Reject(a.Data, lane, conn, err)
	}
	return nil, err
}

// mayBeStale reports whether addr is a host name that may have led to a server only because DNS was out of date.
func (s *Peers) mayBeStale(addr string, answered layout.ServerID) bool {
	own, _ := s.Session.Places.Address(answered)
	_, err := netip.ParseAddrPort(addr)
	return err != nil && own.Data != addr
}

// Do sends a call and waits for its reply, or until ctx ends. When it returns, the call's
// buffers are no longer in use.
func (s *Peers) Do(ctx context.Context, t Target, call *transport.Call) error {
	done := make(chan struct{})
	call.Done = func(*transport.Call) { close(done) }
	var conn transport.Conn
	err := s.Deliver(ctx, t, LaneOf(&call.Request), func(c transport.Conn) error {
		conn = c
		return s.Send(c, t.Segment, call)
	})
	if err != nil {
		return err
	}
	return s.await(ctx, t.Server, conn, call, done)
}

// await waits for a submitted call, and cancels it if ctx ends first.
func (s *Peers) await(ctx context.Context, server layout.ServerID, conn transport.Conn, call *transport.Call, done <-chan struct{}) error {
	if s.Session.RT.Wait(ctx, done) != nil {
		conn.Cancel(call)
		_ = s.Session.RT.Wait(context.Background(), done)
	}
	if errs.KindOf(call.Err) == errs.Canceled && ctx.Err() != nil {
		return errs.Wrap(ctx.Err(), "wait for server %d", server)
	}
	return call.Err
}

// DoWithin is Do with a timeout.
func (s *Peers) DoWithin(ctx context.Context, d time.Duration, t Target, call *transport.Call) error {
	ctx, cancel := s.Session.RT.WithTimeout(ctx, d)
	defer cancel()
	return s.Do(ctx, t, call)
}
