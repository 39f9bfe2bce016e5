package meta

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"strake/internal/discovery"
	"strake/internal/errs"
	"strake/internal/network"
	"strake/internal/task"
	"strake/internal/telemetry"
	"strake/internal/vfs"
	"strake/meta/replica"
	"strake/meta/replica/mux"
	"strake/meta/server"
	"strake/meta/state"
	"strake/proto/pb"
	"strake/proto/rpc"
)

// shutdownTimeout bounds how long Close waits for calls in flight.
const shutdownTimeout = time.Second

// Server is a running metadata server.
type Server struct {
	cfg     Config
	fs      vfs.FS
	pool    *rpc.Pool
	mux     *mux.Mux
	grpc    *grpc.Server
	machine *server.Machine
	replica *replica.Replica
	api     *server.Server
	listing *discovery.Registrar // nil means that there is no etcd

	metrics *telemetry.Endpoint // nil means none

	cancel  context.CancelFunc
	wg      sync.WaitGroup // join and the gRPC server
	fatal   chan error     // holds the first fatal error
	closing atomic.Bool    // Close was called
	closed  chan struct{}  // closed when Close has finished
	fenced  sync.Once      // makes superseded act only once

	mu         sync.Mutex
	unverified bool     // guarded by mu: the server does not know yet whether its directory is an old copy
	why        string   // guarded by mu: why this server is in no cell yet
	peers      []string // guarded by mu: the servers that form the cell; empty until they are known
}

// Run runs a metadata server until ctx ends or the server can't continue. The error is nil only in the first case.
// The process must exit afterwards, because after a log failure a goroutine may still be blocked on the disk.
func Run(ctx context.Context, cfg Config) error {
	s, err := Start(ctx, cfg)
	if err != nil {
		return err
	}
	if cfg.Ready != nil {
		cfg.Ready()
	}
	select {
	case <-ctx.Done():
		return s.Close()
	case err := <-s.fatal:
		return errors.Join(err, s.Close())
	}
}

// Start starts a metadata server. It returns when the server listens; the cell
// may form later. ctx applies only to the startup. Errors: Busy for a port or a
// directory in use, Corrupt for a damaged directory, InvalidArgument,
// PermissionDenied for an address beyond loopback.
func Start(ctx context.Context, cfg Config) (*Server, error) {
	below, err := cfg.Policy.ListenFor(ctx, cfg.Listen, network.Port{Protocol: network.Public})
	if err != nil {
		return nil, err
	}
	cfg, err = cfg.check(below.Addr())
	var fs vfs.FS
	if err == nil {
		fs, err = cfg.open()
	}
	if err == nil {
		err = checkFence(fs)
	}
	if err != nil {
		return nil, errors.Join(err, below.Close())
	}
	s := &Server{cfg: cfg, fs: fs, pool: rpc.NewPool(cfg.Policy), mux: mux.NewWithPolicy(below, cfg.Policy), fatal: make(chan error, 1), closed: make(chan struct{}),
		why: "this server is starting", peers: cfg.Peers}
	if err := s.build(fs); err != nil {
		s.mux.Close()
		s.pool.Close()
		return nil, err
	}
	return s, s.run()
}

// build connects state machine, replica and API.
func (s *Server) build(fs vfs.FS) (err error) {
	s.machine = server.NewMachine(s.onApplied)
	resign := make(chan struct{}, 1)
	s.replica, err = replica.Open(replica.Options{
		ID: s.cfg.Advertise, FS: fs, Machine: s.machine, Listener: s.mux.Raft(), Dial: s.dialPeer,
		Lead:  func(ctx context.Context, term uint64) { s.api.Lead(ctx, term) },
		Fatal: s.fail, Resign: resign, Logger: s.cfg.Logger, Timing: s.cfg.Raft,
	})
	if err != nil {
		return err
	}
	s.api = server.New(server.Options{
		Policy: s.cfg.Policy, RenewExpired: s.cfg.RenewExpired, Resign: func() { task.Notify(resign) },
		Replica: s.replica, Machine: s.machine, Pool: s.pool, Peek: s.peek, Waiting: s.waiting, Superseded: s.superseded,
		ShardLength: s.cfg.ShardLength, NoObjective: s.cfg.NoObjective, Logger: s.cfg.Logger, Timing: s.cfg.Timing,
	})
	s.grpc = grpc.NewServer(append(rpc.ServerOptions(s.cfg.Policy, s.api.Refused), s.api.Options()...)...)
	s.api.Register(s.grpc)
	rpc.RegisterHealth(s.grpc, s.ready)
	return nil
}

// run starts the goroutines.
func (s *Server) run() error {
	ctx, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	s.setUnverified(s.replica.HasState()) // before any peer can query this server
	s.wg.Go(func() { s.api.WriteRefusals(ctx) })
	s.wg.Go(func() { s.api.KeepCredentials(ctx) })
	if s.cfg.Metrics != "" {
		var err error
		if s.metrics, err = telemetry.Listen(ctx, s.cfg.Policy, s.cfg.Metrics, s.cfg.Logger, s.api.Figures()); err != nil {
			return errors.Join(err, s.Close())
		}
	}
	if err := s.register(ctx); err != nil {
		return errors.Join(err, s.Close())
	}
	// Calls are answered only now, so that a server which fails to start never counts as reachable.
	s.wg.Go(func() { s.grpc.Serve(s.mux.GRPC()) })
	s.wg.Go(func() { s.refuseOldLeaders(ctx) })
	if s.replica.HasState() {
		s.wg.Go(func() { s.rejoin(ctx) })
	} else {
		s.wg.Go(func() { s.join(ctx) })
	}
	s.cfg.Logger.Info("metadata server started", "peer", s.cfg.Advertise, "dir", s.cfg.Dir)
	return nil
}

// onApplied passes the events of an applied command to the API, and records the cell's id in the
// directory's marker file.
func (s *Server) onApplied(at time.Time, events []state.Event) {
	for _, e := range events {
		if formed, ok := e.(state.CellFormed); ok {
			if err := s.replica.SetCell(uint64(formed.Cell)); err != nil {
				s.fail(errs.Wrap(err, "mark the directory"))
			}
		}
	}
	s.api.Happened(at, events)
}

// Addr is the address that the server listens on.
func (s *Server) Addr() net.Addr { return s.mux.GRPC().Addr() }

// Figures returns the server's metrics, for a process that has its own metrics endpoint.
func (s *Server) Figures() prometheus.Collector { return s.api.Figures() }

// Fatal returns a channel that delivers the error if the server can't continue.
func (s *Server) Fatal() <-chan error { return s.fatal }

// fail reports a fatal error. It drops the error if one is already pending.
func (s *Server) fail(err error) {
	select {
	case s.fatal <- err:
	default:
	}
}

// peek returns this server's state, and its record of the member that asks.
func (s *Server) peek(r *pb.PeekRequest) *pb.PeekReply {
	record := s.machine.View().Cell()
	cell, known := s.cell(), record.Member(r.GetMember())
	directory, life := s.incarnation()
	return &pb.PeekReply{
		Directory: directory, Life: life, KnownDirectory: known.Directory, KnownLife: known.Life,
		Id: s.cfg.Advertise, Empty: s.replica.Empty(), Wiped: s.replica.Wiped() && !s.replica.Formed(),
		Cell: cell, Formed: cell != 0 || s.replica.Formed(), Leader: s.replica.Leader(), Peers: s.founders(), Version: s.cfg.Version,
		Reads: s.cfg.reads(), AppliedIndex: s.machine.View().Applied(), Restored: s.machine.View().Restoration(),
		NowUnixMs: time.Now().UnixMilli(),
	}
}

// cell returns this server's cell, even before its log has been applied, or 0 if it is unknown.
func (s *Server) cell() uint64 { return cmp.Or(uint64(s.machine.View().Cell().ID), s.replica.Cell()) }

// incarnation returns the directory's ID and incarnation, or zeros until the other servers have been asked
// whether the directory is an old copy. If it reported them earlier, the leader would record the
// incarnation, and the others would then report it back to this server as one that they have already seen.
func (s *Server) incarnation() (directory, life uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unverified {
		return 0, 0
	}
	return s.replica.Life()
}

// setUnverified notes whether the others are still to be asked if the directory is an old copy.
func (s *Server) setUnverified(unverified bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unverified = unverified
}

func (s *Server) waiting() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.why
}

// waitFor records why this server is not in a cell yet.
func (s *Server) waitFor(why string) {
	s.mu.Lock()
	changed := s.why != why
	s.why = why
	s.mu.Unlock()
	if changed {
		s.cfg.Logger.Info("waiting for the cell", "err", why)
	}
}

// Close stops the server. It stops the controllers, transfers leadership, and then gives calls in
// flight one second to finish.
func (s *Server) Close() error {
	if s.closing.Swap(true) {
		<-s.closed
		return nil
	}
	defer close(s.closed)
	s.cancel()
	s.metrics.Close()
	if s.listing != nil {
		s.listing.Close()
	}
	err := s.replica.Close()
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.grpc.GracefulStop()
	}()
	select {
	case <-done:
	case <-time.After(shutdownTimeout):
		s.grpc.Stop()
		<-done
	}
	err = errors.Join(err, s.mux.Close())
	s.wg.Wait()
	s.pool.Close()
	s.cfg.Logger.Info("metadata server stopped", "peer", s.cfg.Advertise)
	return err
}
