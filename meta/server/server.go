package server

import (
	"cmp"
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"strake/internal/errs"
	"strake/internal/network"
	"strake/internal/task"
	"strake/internal/telemetry"
	"strake/meta/archivejobs"
	"strake/meta/audit"
	"strake/meta/consensus"
	"strake/meta/fleet/admission"
	"strake/meta/issuer"
	"strake/meta/leader"
	"strake/meta/nameservers"
	"strake/meta/replica"
	"strake/meta/state"
	"strake/meta/status"
	"strake/meta/tenancy"
	"strake/meta/upgrade"
	"strake/proto/blocksum/mismatch"
	"strake/proto/pb"
	"strake/proto/rpc"
	"strake/proto/rpcpolicy"
)

const (
	maxRequest = 4 << 20  // bytes of one request
	maxReply   = 64 << 20 // bytes of one reply
	maxStreams = 4096     // calls in flight on one connection
)

// Replica is what the server needs of a replica.Replica.
type Replica interface {
	Propose(ctx context.Context, command []byte) (any, error)
	Read(ctx context.Context) error
	Leading() error
	Leader() string
	Members() []replica.Member
	AddMember(ctx context.Context, addr string) error
	RemoveMember(ctx context.Context, addr string) error
}

// Timing holds the timeouts and intervals of the leader. Zero fields take the defaults.
type Timing leader.Timing

// Options are what a Server needs.
type Options struct {
	Replica Replica
	Machine *Machine
	Pool    *rpc.Pool // connections to chunk servers; the caller closes it
	Peek    func(*pb.PeekRequest) *pb.PeekReply
	Waiting func() string // why this server is in no cell yet
	// Superseded is called when another server, the witness, reports a later restore of the cell. This
	// server must then stop.
	Superseded func(witness string)
	// Resign, if set, is called when this leader's network link is faulty. It must not block.
	Resign func()
	// ShardLength is the shard length of a new cell, in bytes.
	ShardLength int64
	Logger      *slog.Logger
	Timing      Timing
	// NoObjective forms a cell without the default latency objective. Only tests set it.
	NoObjective bool
	// Policy has the server's credentials. With RenewExpired, it renews expired certificates.
	Policy       network.Policy
	RenewExpired bool

	// The simulator sets the rest.
	Runtime    task.Runtime                                        // nil means task.Real
	Dial       func(addr string) (grpc.ClientConnInterface, error) // replaces Pool
	MinGarbage uint64                                              // bytes of garbage that make an idle volume worth collecting; 0 means 8 MiB
}

// Server answers the metadata API. It is safe for concurrent use.
type Server struct {
	pb.UnimplementedMetaServer
	opts        Options
	store       *consensus.Store
	leader      *leader.Leader
	status      *status.Reporter
	admission   *admission.Checker
	archiveJobs *archivejobs.Controller
	names       *nameservers.Controller
	upgrade     *upgrade.Service
	audit       *audit.Log
	issuer      *issuer.Service
	changing    *task.Semaphore // held while a change of devices is checked and committed
	reserving   *task.Semaphore // held while a change that concerns reserved space is checked and committed
}

// New returns a Server. Its Happened must be the machine's listener.
func New(opts Options) *Server {
	if opts.Dial == nil {
		opts.Dial = func(addr string) (grpc.ClientConnInterface, error) { return opts.Pool.Get(addr) }
	}
	opts.Runtime = cmp.Or(opts.Runtime, task.Real)
	store := &consensus.Store{Replica: opts.Replica, Runtime: opts.Runtime, Log: opts.Logger, View: opts.Machine.View, Peek: opts.Peek, Dial: opts.Dial,
		Updating: task.NewSemaphore(opts.Runtime, 1)}
	l := leader.New(store, leader.Config{Timing: leader.Timing(opts.Timing), MinGarbage: opts.MinGarbage, Superseded: opts.Superseded,
		ProbesLinks: opts.Pool != nil, Policy: opts.Policy, Resign: opts.Resign})
	s := &Server{opts: opts, store: store, leader: l, status: status.New(l), archiveJobs: archivejobs.New(l), audit: audit.New(store),
		admission: admission.New(store, l.Alive, l.Chunks, &l.EventLog), changing: task.NewSemaphore(opts.Runtime, 1),
		reserving: task.NewSemaphore(opts.Runtime, 1)}
	s.names = nameservers.New(l, s.status)
	s.status.Policies, s.status.Standbys, s.status.NameServers = s.archiveJobs, s.archiveJobs.Standbys, s.names
	s.issuer = &issuer.Service{Store: store, Policy: opts.Policy, Leading: s.leading, Record: s.recordIssue, RenewExpired: opts.RenewExpired}
	s.upgrade = &upgrade.Service{Store: store, Alive: l.Alive, EventLog: &l.EventLog, Prepare: s.issuer.RecordTenants, ToDo: archivejobs.Incomplete}
	s.status.Upgrade = s.upgrade
	l.Space.CachesCanGiveWay = s.names.GiveWay
	return s
}

// KeepCredentials applies revocations and renews the server's certificate, until ctx ends.
func (s *Server) KeepCredentials(ctx context.Context) { s.issuer.Run(ctx) }

// Lead runs the controllers until ctx ends. The first leader of a cell forms it.
func (s *Server) Lead(ctx context.Context, term uint64) {
	if s.store.View().Cell().ID == 0 {
		if err := s.store.Form(ctx, s.opts.ShardLength, !s.opts.NoObjective); err != nil {
			s.opts.Logger.Error("forming the cell failed", "err", err)
			return
		}
	}
	if s.upgrade.RaiseToBase(ctx) != nil {
		return // ctx ended
	}
	defer s.leader.Objectives.ProtectInference(ctx)()
	if s.opts.Pool != nil {
		s.opts.Pool.Bind(uint64(s.store.View().Cell().ID))
	}
	if s.opts.Runtime == task.Real { // the simulator has no object store
		var controllers sync.WaitGroup
		defer controllers.Wait()
		controllers.Go(func() { s.archiveJobs.Run(ctx) })
		controllers.Go(func() { s.names.Run(ctx) })
	} else if len(s.store.View().FileSystems()) > 0 { // its polling would change the simulated runs of seeds without file systems
		s.opts.Runtime.Go(func() { s.names.Run(ctx) })
	}
	s.leader.Lead(ctx, term)
}

// Happened handles the events of an applied command. It does not block.
func (s *Server) Happened(at time.Time, events []state.Event) { s.leader.Applied(at, events) }

// Figures returns the server's metrics.
func (s *Server) Figures() prometheus.Collector {
	all := prometheus.NewRegistry()
	all.MustRegister(s.status.Metrics(), s.status.RebuildMetrics(), s.archiveJobs.Metrics(), s.archiveJobs.Standbys.Metrics(), s.names.Metrics())
	all.MustRegister(telemetry.CountersBy("strake_meta_reported_block_mismatches_total", "Wrong blocks that clients reported to this server.", "cause", mismatch.Reported.All))
	return all
}

// Options returns the options for the gRPC server. They convert errors to statuses, refuse calls
// that this program must not serve, and send all but Peek and health checks to the leader.
func (s *Server) Options() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.MaxRecvMsgSize(maxRequest), grpc.MaxSendMsgSize(maxReply),
		grpc.MaxConcurrentStreams(maxStreams),
		grpc.UnaryInterceptor(s.intercept), grpc.StreamInterceptor(s.interceptStream),
	}
}

func (s *Server) intercept(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	if err := rpcpolicy.Refusal(ctx); err != nil {
		s.recordRefusal(ctx, info.FullMethod, req, err)
		return nil, pb.ToStatus(err)
	}
	if err := pb.CheckCall(ctx, info.FullMethod, req); err != nil {
		return nil, pb.ToStatus(err)
	}
	if s.needsLeader(info.FullMethod) {
		if err := cmp.Or(s.admit(ctx), s.checkRelease(ctx, req)); err != nil {
			s.leader.Rejections.Record(ctx, req, err)
			return nil, pb.ToStatus(err)
		}
		handle = s.guarded(info.FullMethod, handle)
	}
	reply, err := handle(ctx, req)
	s.leader.Rejections.Record(ctx, req, err)
	if err != nil {
		return nil, pb.ToStatus(err)
	}
	return reply, nil
}

// needsLeader reports whether a call is refused by followers, confined to the caller's tenant
// and audited.
func (s *Server) needsLeader(method string) bool {
	if method == pb.Issuer_CreateJoinToken_FullMethodName { // its handler decides, but the leader audits it
		return s.leading() == nil
	}
	return method != pb.Meta_Peek_FullMethodName && method != pb.Links_Echo_FullMethodName &&
		!strings.HasPrefix(method, "/grpc.health.") && !strings.HasPrefix(method, "/strake.v1.Issuer/")
}

// interceptStream is intercept for calls that stream.
func (s *Server) interceptStream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	if err := rpcpolicy.Refusal(stream.Context()); err != nil {
		s.recordRefusal(stream.Context(), info.FullMethod, nil, err)
		return pb.ToStatus(err)
	}
	err := s.admit(stream.Context())
	if err == nil {
		ctx := stream.Context()
		if err = tenancy.CheckUnconfined(ctx); err == nil {
			err = handle(srv, &pb.CheckedStream{ServerStream: stream, Method: info.FullMethod})
		}
		err = s.audit.Record(ctx, s.store.View(), tenancy.Of(ctx), info.FullMethod, nil, err)
	}
	if err != nil {
		return pb.ToStatus(err)
	}
	return nil
}

// admit refuses a call that is not for this cell's leader.
func (s *Server) admit(ctx context.Context) error {
	err := s.leading() // first: a leader knows its cell
	return cmp.Or(pb.CheckCell(ctx, uint64(s.store.View().Cell().ID)), err)
}

// leading returns an error unless this server is the leader and ready.
func (s *Server) leading() error {
	err := s.opts.Replica.Leading()
	switch {
	case errs.KindOf(err) == errs.Unavailable:
		return errs.New(errs.Unavailable, "", "the cell has not formed: %s", s.opts.Waiting())
	case err == nil && !s.leader.Leading():
		return errs.New(errs.Unavailable, "", "the leader is taking over")
	}
	return err
}

// nowUnix returns the leader's wall clock, for values that are only displayed.
func (s *Server) nowUnix() uint64 { return uint64(s.opts.Runtime.Now().Unix()) }
