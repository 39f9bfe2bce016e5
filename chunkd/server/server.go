package server

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"strake/chunkd/sched/mclock"
	"strake/chunkd/sched/protect"
	"strake/chunkd/server/access"
	"strake/chunkd/server/admission"
	"strake/internal/cpuyield"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/internal/network/rdma"
)

// Limits bounds the resources that peers can use. Zero fields take their defaults.
type Limits struct {
	Connections  int           // open at once; default 16384
	ConnRequests int           // requests in flight per connection; default 64
	Memory       int64         // bytes of payloads, divided among the devices; default 256 MiB, at least two payloads
	Idle         time.Duration // timeout after which a connection without requests is closed; default 60 s
	Gate         time.Duration // timeout after which an append waiting for admission is refused; default 1 s
	Write        time.Duration // timeout for writing replies, after which the connection is closed; default 30 s
}

func (l Limits) orDefaults() Limits {
	def := func(v *int, d int) {
		if *v <= 0 {
			*v = d
		}
	}
	def(&l.Connections, 16384)
	def(&l.ConnRequests, 64)
	if l.Memory <= 0 {
		l.Memory = 256 << 20
	}
	l.Memory = max(l.Memory, 2*longestBuffer)
	if l.Idle <= 0 {
		l.Idle = time.Minute
	}
	if l.Gate <= 0 {
		l.Gate = time.Second
	}
	if l.Write <= 0 {
		l.Write = 30 * time.Second
	}
	return l
}

// Config configures a Server.
type Config struct {
	Cell    layout.CellID
	Server  layout.ServerID
	Devices []Device
	FIFO    bool // no quality of service: devices serve in the order of arrival
	Limits  Limits
	Policy  network.Policy // of the listeners; clients need block tokens if it requires TLS
	Logger  *slog.Logger   // nil means no log lines
	// Yield makes bulk work yield the CPU while a class with a latency target uses a device. It may be nil.
	Yield *cpuyield.Yielder
	// Protected counts the requests of classes with an enforced objective. It may be nil.
	Protected *protect.Counter
}

// Counters holds a server's counters since startup.
type Counters struct {
	Connections atomic.Int64  // open now
	Refused     atomic.Uint64 // connections that were refused, or closed while in use, because of the limit
	BadFrames   atomic.Uint64 // connections that a malformed frame ended
	Calls       atomic.Uint64 // system calls on connections, including those that transferred nothing
	CopiedBytes atomic.Uint64 // payload bytes that were buffered with a header and had to be copied out
}

// Server is the data plane of a chunk server.
type Server struct {
	cell     layout.CellID
	id       layout.ServerID
	devices  *devices
	limits   Limits
	policy   network.Policy
	tokens   access.Verifier
	log      *slog.Logger
	Counters Counters
	// Transports counts the connections by transport.
	Transports rdma.Tally

	pool      buffers
	yield     *cpuyield.Yielder
	table     *admission.Connections
	requests  sync.Pool // of *request
	batches   sync.Pool // of *batch
	volumes   volumes
	slos      slos
	protected *protect.Counter
	dscp      [256]atomic.Uint32                  // by class
	known     atomic.Pointer[[256]bool]           // the cell's classes; nil until SetClasses
	jobs      atomic.Pointer[map[mclock.Key]bool] // jobs with a reservation

	refusalLogged atomic.Int64 // Unix ns: see countRefusal

	ctx    context.Context // canceled by Close to abort waits for memory and the schedulers
	cancel context.CancelFunc

	mu       sync.Mutex
	accepted uint64                    // guarded by mu: numbers the connections
	closing  bool                      // guarded by mu
	accepts  map[net.Listener]struct{} // guarded by mu
	conns    map[*conn]struct{}        // guarded by mu
	running  sync.WaitGroup            // accept loops and connections
}

// New returns a server. Serve starts it.
func New(cfg Config) *Server {
	s := &Server{cell: cfg.Cell, id: cfg.Server, yield: cfg.Yield, devices: newDevices(cfg.Devices, cfg.FIFO, cfg.Yield), limits: cfg.Limits.orDefaults(), log: cfg.Logger,
		protected: cfg.Protected, accepts: map[net.Listener]struct{}{}, conns: map[*conn]struct{}{}}
	if s.log == nil {
		s.log = slog.New(slog.DiscardHandler)
	}
	s.policy, s.tokens.Cell, s.tokens.Credentials = cfg.Policy, cfg.Cell, cfg.Policy.Credentials
	s.table = admission.NewConnections(s.limits.Connections)
	for _, d := range s.devices.all {
		share := s.limits.Memory / int64(len(s.devices.all))
		d.memory = admission.NewMemory(admission.Device{Bytes: share, QueueDepth: d.QueueDepth, Files: d.DataFiles})
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// ID returns the server's ID.
func (s *Server) ID() layout.ServerID { return s.id }

// Serve accepts connections until Close, which closes the listener. It returns nil after Close, and otherwise the
// listener's error.
func (s *Server) Serve(l net.Listener) error {
	if !s.enter(l) {
		l.Close()
		return nil
	}
	defer s.running.Done()
	for pause := time.Duration(0); ; {
		nc, err := l.Accept()
		if err == nil {
			pause = 0
			for s.table.MustWait(time.Now()) {
				time.Sleep(time.Millisecond)
			}
			s.start(nc)
			continue
		}
		if s.isClosing() {
			return nil
		}
		if errors.Is(err, net.ErrClosed) {
			return errs.As(err, errs.Closed, "accept on %s", l.Addr())
		}
		// Other errors are temporary: no descriptor is free, or the peer has already disconnected.
		pause = min(max(2*pause, 5*time.Millisecond), time.Second)
		select {
		case <-time.After(pause):
		case <-s.ctx.Done():
		}
	}
}

// enter registers an accept loop. It returns false once the server is closing.
func (s *Server) enter(l net.Listener) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closing {
		return false
	}
	s.accepts[l] = struct{}{}
	s.running.Add(1)
	return true
}

func (s *Server) isClosing() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closing
}

// start serves a connection on a new goroutine, or closes it if the server is closing.
func (s *Server) start(nc net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closing {
		nc.Close()
		return
	}
	c := newConn(s, nc)
	s.accepted++
	c.number = s.accepted
	if dropped := s.table.Add(&c.entry, time.Now()); dropped != nil {
		s.countRefusal()
		dropped.Close()
	}
	s.conns[c] = struct{}{}
	s.Counters.Connections.Add(1)
	s.running.Add(1) // until ended, which may run on another goroutine
	go c.serve()
}

// ended unregisters a connection and logs why it ended, unless the peer closed it cleanly.
func (s *Server) ended(c *conn, err error) {
	defer s.running.Done()
	s.mu.Lock()
	delete(s.conns, c)
	s.mu.Unlock()
	s.table.Remove(&c.entry)
	s.Counters.Connections.Add(-1)
	if isMalformed(err) {
		s.Counters.BadFrames.Add(1)
		s.log.Warn("malformed frame, connection closed", "peer", c.nc.RemoteAddr(), "err", err)
	} else if err != io.EOF {
		s.log.Debug("connection closed", "peer", c.nc.RemoteAddr(), "err", err)
	}
}

// Close stops accepting connections and answers the requests already received. If ctx ends first, it closes
// the connections immediately. It returns after all of the server's goroutines have exited.
func (s *Server) Close(ctx context.Context) {
	s.mu.Lock()
	s.closing = true
	for l := range s.accepts {
		l.Close()
	}
	for c := range s.conns {
		c.in.stop()
	}
	s.mu.Unlock()
	cut := context.AfterFunc(ctx, s.closeConns)
	s.running.Wait()
	cut()
	s.cancel()
}

// closeConns ends all connections at once.
func (s *Server) closeConns() {
	s.cancel()
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		c.nc.Close()
		c.reads.abort()
	}
}

func (s *Server) getRequest() *request {
	if r, ok := s.requests.Get().(*request); ok {
		return r
	}
	return newRequest()
}

func (s *Server) putRequest(r *request) { s.requests.Put(r) }

func (s *Server) getBatch() *batch {
	if b, ok := s.batches.Get().(*batch); ok {
		return b
	}
	return &batch{pool: &s.pool}
}

func (s *Server) putBatch(b *batch) { s.batches.Put(b) }
