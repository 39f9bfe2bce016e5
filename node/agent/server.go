package agent

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"strake/client"
	"strake/node/agent/burst"
	"strake/node/agent/filesystems"
	"strake/node/peers"
)

const (
	// hangupInterval is how often the server checks whether the applications behind
	// blocked requests are still there.
	hangupInterval = 200 * time.Millisecond
	acceptBackoff  = 100 * time.Millisecond
)

// Config configures an agent. Client.Addresses and Socket are required.
type Config struct {
	// Client configures the connection to the cell. Its Logger is also the agent's, and
	// WaitForServers is always set.
	Client client.Config
	// Socket is the path to listen on.
	Socket string
	// TenantSockets, if set, is a private directory. For each directory TENANT in it, the agent
	// listens on TENANT/agent.sock, and confines every connection on that socket to that tenant.
	TenantSockets string
	// Replace takes Socket over from a running agent, which keeps its connections.
	Replace bool
	// Access says who may connect besides root and the agent's own user.
	Access Access
	// Tenants confines users to tenants. If it is not empty, only the users that it matches may
	// connect, besides root and the agent's own user.
	Tenants []TenantUsers
	// CacheDir and CacheBytes configure the node cache. Without CacheDir there is none.
	CacheDir   string
	CacheBytes int64
	// PinPercent limits a mapped tenant's pins to this percentage of the cache space that other tenants
	// have not pinned. It applies if several tenants are mapped or TenantSockets is set. Default: 50.
	PinPercent int
	// PeerListen, HOST:PORT, makes the agent prefetch tags from other agents, and serve them there. It needs
	// the cache and credentials. PeerRate limits the serving, in bytes a second. Default: peers.DefaultRate.
	PeerListen string
	PeerRate   int64
	// BufferDir and BufferBytes configure the burst buffer for checkpoints. Without BufferDir
	// there is none.
	BufferDir   string
	BufferBytes int64
	// IdleTimeout, if positive, makes the agent stop listening and close the Idle channel
	// once it has had no connection for that long.
	IdleTimeout time.Duration
	// Release is the version of the program, which hello reports.
	Release string
}

// Server is a running agent.
type Server struct {
	cfg      Config
	log      *slog.Logger
	cell     *client.Cell
	tenants  tenantCells
	cache    *nodeCache
	burst    *burst.Buffer // may be nil
	peers    *peers.Node   // may be nil
	listener *listener
	methods  methods
	quotas   quotas
	jobs     jobs
	loads    loads
	datasets datasets
	files    *filesystems.Pool
	metered  atomic.Bool // its metrics have a consumer

	socketTenants socketTenants

	stop    context.CancelFunc
	running sync.WaitGroup
	idle    chan struct{}
	closing func() error

	mu        sync.Mutex
	sessions  map[*session]struct{} // guarded by mu
	idleSince time.Time             // guarded by mu: when the last session ended
}

// Start connects to the cell and serves applications until Close. ctx bounds only the start.
// Errors: ErrBusy if another agent has the socket or the cache, and those of client.Dial.
func Start(ctx context.Context, cfg Config) (*Server, error) {
	s := &Server{cfg: cfg, log: cmp.Or(cfg.Client.Logger, slog.New(slog.DiscardHandler)), methods: allMethods(),
		idle: make(chan struct{}), sessions: map[*session]struct{}{}}
	s.metered.Store(cfg.Client.Meter != nil || cfg.Client.Trace != nil)
	s.cfg.Client.Meter, s.cfg.Client.SharedBuffers = cmp.Or(cfg.Client.Meter, &client.Meter{}), true
	s.cfg.Client.WaitForServers = true // each request has its own deadline
	var err error
	if s.tenants, err = newTenantCells(cfg.Tenants); err != nil {
		return nil, err
	}
	if err := s.prepareTenantSockets(); err != nil {
		return nil, err
	}
	if s.cell, err = s.dialOwn(ctx); err != nil {
		return nil, err
	}
	s.cell = s.cell.ForJob("", "") // a private agent inherits the environment of its first user
	if s.cache, err = openNodeCache(cfg, s.cell, s.log); err != nil {
		return nil, errors.Join(err, s.cell.Close())
	}
	if err = s.openBurstBuffer(); err == nil {
		err = s.startPeers(ctx)
	}
	if err == nil {
		s.listener, err = listen(cfg.Socket, cfg.Replace)
	}
	if err != nil {
		return nil, errors.Join(err, s.release())
	}
	ctx, s.stop = context.WithCancel(context.WithoutCancel(ctx))
	s.files, s.idleSince, s.closing = filesystems.NewPool(s.log, s.cache.dataWrapper()), time.Now(), sync.OnceValue(s.shutDown)
	s.running.Go(func() { s.accept(ctx, s.listener, "") })
	s.running.Go(func() { s.serveTenantSockets(ctx) })
	s.running.Go(func() { s.watch(ctx) })
	s.running.Go(func() { s.reportMounts(ctx) })
	s.running.Go(func() { s.offerPins(ctx) })
	return s, nil
}

// Idle is closed when Config.IdleTimeout has passed. The owner then calls Close.
func (s *Server) Idle() <-chan struct{} { return s.idle }

// Close ends all connections, which flushes and closes the volumes that they write.
func (s *Server) Close() error { return s.closing() }

func (s *Server) shutDown() error {
	s.listener.close()
	s.stop()
	s.running.Wait()
	s.files.Close()
	return s.release()
}

func (s *Server) release() error {
	return errors.Join(s.closePeers(), s.closeBurstBuffer(), s.cache.close(), s.tenants.close(), s.socketTenants.cells.close(), s.cell.Close())
}

// accept serves the socket of a tenant, or the main socket if tenant is "".
func (s *Server) accept(ctx context.Context, l *listener, tenant string) {
	for {
		conn, err := l.AcceptUnix()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // out of descriptors, most likely
			s.log.Warn("cannot accept a connection", "err", err)
			time.Sleep(acceptBackoff)
			continue
		}
		s.running.Go(func() { s.serve(ctx, conn, tenant) })
	}
}

// serve runs one connection to its end.
func (s *Server) serve(ctx context.Context, conn *net.UnixConn, tenant string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	c := newSession(s, conn, ctx.Done(), cancel)
	if err := c.admit(tenant); err != nil {
		c.refuse(err)
		return
	}
	s.mu.Lock()
	s.sessions[c] = struct{}{}
	s.mu.Unlock()

	c.run(ctx)

	s.mu.Lock()
	delete(s.sessions, c)
	s.idleSince = time.Now()
	s.mu.Unlock()
}

// watch cancels the requests of applications that have disconnected, and detects idleness.
// A session notices a closed socket by itself only while it reads from it.
func (s *Server) watch(ctx context.Context) {
	ticker := time.NewTicker(hangupInterval)
	defer ticker.Stop()
	for expired := false; ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		busy, idle := s.activity()
		for _, c := range busy {
			if c.socket.HungUp() {
				c.cancel()
			}
		}
		if !expired && s.cfg.IdleTimeout > 0 && idle >= s.cfg.IdleTimeout {
			expired = true
			s.listener.close()
			close(s.idle)
		}
	}
}

// activity returns the sessions that are running a request, and how long there has been no
// session at all.
func (s *Server) activity() (busy []*session, idle time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.sessions {
		if c.busy.Load() {
			busy = append(busy, c)
		}
	}
	if len(s.sessions) == 0 {
		idle = time.Since(s.idleSince)
	}
	return busy, idle
}
