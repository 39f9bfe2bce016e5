package session

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"strake/internal/call"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/internal/version"
	"strake/proto/pb"
	"strake/proto/rpc"
)

// Meta runs calls against the metadata leader, and retries them while there is none.
type Meta interface {
	Do(ctx context.Context, call func(context.Context, pb.MetaClient) error) error
	// DoWithin is Do with a timeout for each attempt.
	DoWithin(ctx context.Context, attempt time.Duration, call func(context.Context, pb.MetaClient) error) error
}

// Writer is a volume that is open for writing, as the session sees it. No method blocks.
type Writer interface {
	Lease() Lease
	Name() string
	// Lose stops the writer because its lease is gone.
	Lose(err error)
	// Barrier asks the writer to flush for a snapshot and, with root, to checkpoint its map.
	Barrier(id uint64, root bool)
	// ServerDown reports that a chunk server has stopped sending heartbeats.
	ServerDown(layout.ServerID)
	// Vacate asks the writer to seal segments whose devices are being drained.
	Vacate([]layout.SegmentID)
	// Collect asks for the volume's garbage to be measured now, because space is short.
	Collect()
	// Blocked reports what the writer is waiting for, if anything. outage says why the
	// metadata service does not answer, and is empty while it does.
	Blocked(outage string) (w Waiting, server layout.ServerID, blocked bool)
}

// Config configures a Session. Every field is optional.
type Config struct {
	Owner      string               // names the client in messages
	Host       string               // names its machine in the list of releases
	Tenant     string               // restricts the session to a tenant; Open replaces it with the tenant that the cell assigns
	Janitor    bool                 // other clients may take this session's leases without force
	Log        *slog.Logger         // receives operational events
	Waiting    func(Waiting)        // receives reports of blocked calls
	Writers    func() []Writer      // lists the volumes that are open for writing
	QoSChanged func(changes uint64) // receives the cell's count of changes to volumes' classes and limits

	WaitForServers  bool         // see RideOut
	AcceptOldLeader bool         // Dial does not check the leader's release
	MismatchLog     *slog.Logger // if set, block mismatches are logged here instead of to Log
}

// Session is a client's session with the metadata service. It is safe for concurrent use.
type Session struct {
	Config
	RT     task.Runtime
	Meta   Meta
	Conn   *rpc.Meta                // the connections behind Meta; nil unless the Session came from Dial
	Leader grpc.ClientConnInterface // reaches the leader's other services, as Meta does; may be nil
	Places *Placements
	Tokens *Tokens     // nil if the client needs none
	Calls  call.Counts // the application's calls; each renewal reports them, and so does Close

	cell   layout.CellID
	id     atomic.Uint64
	term   atomic.Uint64
	ttl    atomic.Int64 // a time.Duration
	ctx    context.Context
	cancel context.CancelFunc
	tasks  task.Scope

	refusal      refusal
	recheck      rechecker
	reports      reporter
	waits        waits
	pins         pins
	stalls       stalls
	callReport   callReport
	classNumbers sync.Map // layout.Class by name
	classNames   sync.Map // name by layout.Class
}

// New returns a Session that has not contacted the metadata service yet. Call Open and
// then Start.
func New(rt task.Runtime, meta Meta, cfg Config) *Session {
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	if cfg.Writers == nil {
		cfg.Writers = func() []Writer { return nil }
	}
	s := &Session{Config: cfg, RT: rt, Meta: meta, Places: newPlacements(rt, meta), tasks: task.Scope{RT: rt}}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.recheck = rechecker{rt: rt, tasks: &s.tasks, ask: func(list []layout.SegmentID) bool { return s.Places.recheck(s.ctx, list) }}
	return s
}

// Open opens the first session.
func (s *Session) Open(ctx context.Context) error {
	r, err := s.open(ctx)
	if err != nil {
		return err
	}
	s.cell, s.Tenant = layout.CellID(r.Cell), r.Tenant
	return nil
}

func (s *Session) open(ctx context.Context) (*pb.OpenSessionReply, error) {
	request := &pb.OpenSessionRequest{Command: s.NewCommand(), Owner: s.Owner, Janitor: s.Janitor, FollowsCompaction: true}
	r, err := Call(ctx, s, "open a session", pb.MetaClient.OpenSession, request)
	if err == nil {
		s.learnObjectives(r.Objectives)
		s.id.Store(r.Session)
		s.term.Store(r.Term)
		s.ttl.Store(int64(time.Duration(r.TtlMs) * time.Millisecond))
	}
	return r, err
}

// Start starts the tasks that renew the session and its tokens, and report blocked calls.
func (s *Session) Start() {
	s.tasks.Go(s.run)
	s.tasks.Go(s.watchWaits)
	if s.Tokens != nil {
		s.tasks.Go(s.Tokens.run)
	}
}

// ID returns the current session's ID. It changes when an expired session is replaced.
func (s *Session) ID() layout.SessionID { return layout.SessionID(s.id.Load()) }

// Term returns the term of the leader that last opened or renewed the session.
func (s *Session) Term() uint64 { return s.term.Load() }

// Cell returns the ID of the cell.
func (s *Session) Cell() layout.CellID { return s.cell }

// Context returns a context that ends when the session is closed, abandoned or canceled.
func (s *Session) Context() context.Context { return s.ctx }

// NewCommand returns a random command ID. The metadata service applies a command once,
// however often it is retried with the same ID.
func (s *Session) NewCommand() uint64 { return s.RT.Uint64() | 1 }

// ttlPart returns 1/n of the session's time to live.
func (s *Session) ttlPart(n int64) time.Duration { return time.Duration(s.ttl.Load() / n) }

// run renews the session, and replaces it whenever it expires.
func (s *Session) run() {
	for err := s.keepAlive(); err != nil; err = s.keepAlive() {
		lost := s.ID()
		s.Log.Warn("session lost", "session", lost, "err", err)
		for _, w := range s.Writers() {
			if w.Lease().SessionID == lost {
				w.Lose(errs.As(err, errs.LeaseLost, "write %s", w.Name()))
			}
		}
		for _, err := s.open(s.ctx); err != nil; _, err = s.open(s.ctx) {
			s.noteAnswer(err)
			if s.RT.Sleep(s.ctx, s.ttlPart(20)) != nil {
				return
			}
		}
		next := s.ID()
		s.tasks.Go(func() { s.pinAgain(next) }) // renewals continue meanwhile
	}
}

// keepAlive renews the session and delivers its events. It returns nil when the Session
// is closed, and an error when the metadata service no longer knows the session.
func (s *Session) keepAlive() error {
	var seen uint64
	for s.ctx.Err() == nil {
		r, err := s.renew(seen)
		s.noteAnswer(err)
		switch errs.KindOf(err) {
		case errs.OK:
			s.term.Store(r.Term)
			s.callReport.acknowledged()
			s.learnObjectives(r.Objectives)
			if s.Conn != nil {
				s.Conn.Learn(r.Members)
			}
			if s.QoSChanged != nil {
				s.QoSChanged(r.QosChanges)
			}
			for _, e := range r.Events {
				s.deliver(e)
				seen = max(seen, e.Id)
			}
			s.releaseUnused(r.RemovedPins)
			if len(r.Vacate) > 0 {
				for _, w := range s.Writers() {
					w.Vacate(SegmentIDs(r.Vacate))
				}
			}
		case errs.LeaseLost, errs.NotFound:
			return err
		default:
			_ = s.RT.Sleep(s.ctx, s.ttlPart(20)) // the loop checks the context
		}
	}
	return nil
}

// renew extends the session and waits for events after the one seen last.
func (s *Session) renew(seen uint64) (*pb.KeepSessionReply, error) {
	wait := s.ttlPart(3)
	ctx, cancel := s.RT.WithTimeout(s.ctx, wait+s.ttlPart(3))
	defer cancel()
	request := &pb.KeepSessionRequest{Session: s.id.Load(), WaitMs: uint32(wait.Milliseconds()), SeenEvent: seen, Stalls: s.stalls.take(), FollowsCompaction: true,
		Calls: s.callReport.next(&s.Calls), TimesCalls: true, Release: version.Release, Host: s.Host}
	return DoWithin(rpc.Unhurried(ctx, s.ttlPart(6)), s.Meta, wait+s.ttlPart(4), pb.MetaClient.KeepSession, request)
}

func (s *Session) deliver(e *pb.SessionEvent) {
	for _, w := range s.Writers() {
		addressed := layout.VolumeID(e.Volume) == w.Lease().Volume
		switch {
		case e.Kind == pb.SessionEvent_BARRIER && addressed:
			w.Barrier(e.Barrier, e.Root)
		case e.Kind == pb.SessionEvent_COLLECT && addressed:
			w.Collect()
		case e.Kind == pb.SessionEvent_SERVER_DOWN:
			w.ServerDown(layout.ServerID(e.Server))
		case e.Kind == pb.SessionEvent_LEASE_LOST && addressed && s.superseded(w.Lease()):
			w.Lose(errs.New(errs.LeaseLost, "write "+w.Name(), "another writer took the volume over").
				WithHint("reopen the volume to write to it again"))
		}
	}
}

// superseded reports whether the volume has a newer epoch than the lease. A LEASE_LOST
// event may concern an older handle of this client. If the lookup fails, the fences on
// the chunk servers still stop the writer.
func (s *Session) superseded(l Lease) bool {
	ctx, cancel := s.RT.WithTimeout(s.ctx, s.ttlPart(3))
	defer cancel()
	r, err := Call(ctx, s, "look up the epoch", pb.MetaClient.GetVolume, &pb.GetVolumeRequest{Id: uint64(l.Volume)})
	return err == nil && layout.Epoch(r.GetVolume().GetEpoch()) > l.Epoch
}

// Go runs a background task, whose context ends with the session.
func (s *Session) Go(f func(context.Context)) { s.tasks.Go(func() { f(s.ctx) }) }

// Cancel ends the session's context without waiting for its tasks.
func (s *Session) Cancel() { s.cancel() }

// Close stops the background tasks and ends the session. If the metadata service does not
// answer within a second, the session is left to expire.
func (s *Session) Close() {
	s.cancel()
	s.tasks.Close()
	ctx, cancel := s.RT.WithTimeout(context.Background(), time.Second)
	defer cancel()
	request := &pb.CloseSessionRequest{Session: s.id.Load(), Stalls: s.stalls.take(), Calls: s.callReport.final(&s.Calls)}
	_, _ = Do(ctx, s.Meta, pb.MetaClient.CloseSession, request)
	s.Abandon()
}

// Abandon stops the background tasks and leaves the session to expire.
func (s *Session) Abandon() {
	s.cancel()
	s.tasks.Close()
	if s.Conn != nil {
		s.Conn.Close()
	}
}
