package server

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"strake/internal/errs"
	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/files/journal"
	"strake/internal/files/names"
	"strake/internal/identity"
	"strake/internal/planted"
	"strake/internal/task"
)

const (
	// maxPending is how many bytes may wait for the log before changes are refused.
	maxPending = 64 << 20
	// closeTimeout bounds the release of a lease. After it, the lease expires instead.
	closeTimeout = 2 * time.Second
	// reloadDelay is how long a server that cannot read its index refuses calls before it makes way for another.
	reloadDelay = 30 * time.Second
)

// Config describes a name server. All fields but the last are required.
type Config struct {
	RT           task.Runtime
	Log          *slog.Logger
	Cell         files.Cell
	ID           uint64 // of the index volume
	Tenant, Name string
	ChunkServer  uint64
	Secret       []byte
	// CheckpointBytes is the length of the log below which no checkpoint is due. Default: 32 MiB.
	CheckpointBytes uint64
}

// Server is a name server. It is safe for concurrent use.
type Server struct {
	cfg     Config
	ctx     context.Context // its cause says why the server has ended
	stop    context.CancelCauseFunc
	ready   chan struct{} // closed when it serves, or loadErr is set
	loadErr error
	epoch   uint64
	rewind  uint64 // see filespb.ReportFileSystemReply; it is set before ready is closed
	journal *journal.Journal
	tasks   task.Scope

	durable    atomic.Pointer[names.View]
	held       atomic.Pointer[filespb.HeldBySnapshots] // nil: nothing
	wakeLog    chan struct{}
	confirming *task.Semaphore

	mu          sync.Mutex // guards all below
	state       *names.State
	settings    names.Settings
	next        chan struct{} // closed when the next batch is durable
	flushing    chan struct{} // the same for the batch in flight, or nil
	sessions    map[uint64]*session
	validUntil  time.Time // no other name server serves before
	problem     string
	directories directoryLeases
	fromCell    *filespb.ReportFileSystemReply // the last one
}

// New returns a Server that ends with ctx. The caller must call Run.
func New(ctx context.Context, cfg Config) *Server {
	s := &Server{cfg: cfg, ready: make(chan struct{}), tasks: task.Scope{RT: cfg.RT}, wakeLog: make(chan struct{}, 1),
		confirming: task.NewSemaphore(cfg.RT, 1), next: make(chan struct{}), sessions: map[uint64]*session{}}
	s.ctx, s.stop = context.WithCancelCause(ctx)
	return s
}

// Run takes the index volume's lease and serves. It returns why the server has ended, after releasing the lease.
func (s *Server) Run() error {
	index, err := s.cfg.Cell.Open(s.ctx, s.volumeName(), files.OpenOptions{Write: true})
	if err != nil {
		s.stop(err)
		return err
	}
	defer s.close(index)
	defer s.tasks.Close()
	s.epoch = index.Position().Epoch
	if err = s.start(index); err != nil {
		s.failToLoad(err)
	}
	_ = s.cfg.RT.Wait(s.ctx, nil)
	return context.Cause(s.ctx)
}

func (s *Server) volumeName() string { return s.cfg.Tenant + "/" + s.cfg.Name }

func (s *Server) close(v files.Volume) {
	ctx, cancel := s.cfg.RT.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	_ = v.Close(ctx) // what matters is flushed, and the cell recovers the rest
}

func (s *Server) start(index files.Volume) error {
	fenced := s.cfg.RT.Now()
	if _, err := s.report(s.ctx, 0); err != nil { // it also shows that the name means the same volume
		return err
	}
	s.every(tick, s.reportIfDue())
	j, tree, err := journal.Open(s.ctx, index)
	if err != nil {
		return err
	}
	if s.epoch > 1 {
		if err := s.cfg.RT.Sleep(s.ctx, fenced.Add(leaseWait).Sub(s.cfg.RT.Now())); err != nil {
			return err
		}
	}
	s.mu.Lock()
	view := names.NewView(tree, s.settings)
	s.journal, s.state = j, names.NewState(view)
	s.applyReport()
	s.rewind = s.fromCell.Rewind
	if s.state.Rewound(s.rewind, s.cfg.RT.Now().UnixNano()) {
		s.cfg.Log.Warn("the index was set back by a metadata restore or an accepted loss, and all sessions have ended")
		task.Notify(s.wakeLog)
	}
	s.directories.changed = s.state.Clock()
	for id := range s.state.Sessions() {
		s.sessions[id] = &session{}
	}
	s.cfg.Log.Info("name server started", "clock", view.Clock(), "sessions", len(s.sessions))
	s.durable.Store(view)
	s.mu.Unlock()
	s.tasks.Go(s.writeLog)
	s.every(tick, s.expireSessions)
	s.every(tick, (&sorter{Server: s}).run)
	s.every(cleanInterval, s.cleanVolumes())
	s.every(cleanInterval, s.evictDirectories())
	s.announce()
	close(s.ready)
	return nil
}

// announce reports that the index is loaded, so that no command calls a file system "starting" that nodes already use.
func (s *Server) announce() {
	ctx, cancel := s.cfg.RT.WithTimeout(s.ctx, tick)
	defer cancel()
	_, _ = s.report(ctx, 0) // the periodic report follows
}

// failToLoad ends the server. If another would fail too, it first tells the nodes for a while.
func (s *Server) failToLoad(err error) {
	if damaged := errs.KindOf(err) == errs.Corrupt; damaged || errs.KindOf(err) == errs.Version {
		s.loadErr = errs.Wrap(err, "load file system %s", s.volumeName())
		if damaged {
			s.loadErr = files.IndexDamaged(s.volumeName(), err)
		}
		s.setProblem(err)
		close(s.ready)
		_ = s.cfg.RT.Sleep(s.ctx, reloadDelay)
	}
	s.stop(err)
}

// every runs f at intervals until the server ends.
func (s *Server) every(interval time.Duration, f func()) {
	s.tasks.Go(func() {
		for s.cfg.RT.Sleep(s.ctx, interval) == nil {
			f()
		}
	})
}

func (s *Server) setProblem(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.problem = ""; err != nil {
		s.problem = err.Error()
	}
}

// Stop ends the server. Unless force is set, it fails with Busy while nodes use the file system.
func (s *Server) Stop(ctx context.Context, force bool) error {
	if !force {
		if err := s.wait(ctx, s.ready); err != nil {
			return err
		}
		if err := s.inUse(); err != nil {
			return err
		}
	}
	s.stop(errs.New(errs.Canceled, "", "it was stopped"))
	return nil
}

// wait waits for ch. Its error is one that makes a node retry elsewhere.
func (s *Server) wait(ctx context.Context, ch <-chan struct{}) error {
	for !task.WaitFor(ctx, s.cfg.RT, ch, tick) {
		if err := s.ended(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (s *Server) ended(ctx context.Context) error {
	if s.ctx.Err() != nil {
		return errs.New(errs.Unavailable, "", "the name server has ended: %v", context.Cause(s.ctx))
	}
	return ctx.Err()
}

// Call answers a node's request.
func (s *Server) Call(ctx context.Context, r *filespb.Request) (*filespb.Reply, error) {
	if s.durable.Load() == nil {
		if err := s.wait(ctx, s.ready); err != nil || s.loadErr != nil {
			return nil, cmp.Or(err, s.loadErr)
		}
	}
	if err := s.ended(ctx); err != nil {
		return nil, err
	}
	if r.GetListNodes() != nil {
		return s.listNodes(ctx)
	}
	if identity.FromContext(ctx).ReadOnly && !s.admitReadOnly(r) {
		return &filespb.Reply{Errno: uint32(syscall.EROFS)}, nil
	}
	var lease uint64
	if names.Reads(r) || r.GetCreate() != nil || r.GetCommit() != nil {
		lease = s.leaseDirectories()
	}
	reply, err := s.answer(ctx, r)
	if err == nil {
		reply.DirectoryLease = lease
		s.raiseVersions(reply)
	}
	return reply, err
}

// raiseVersions hides the versions from before the index was set back. A node may have a file open at a version that the
// index has forgotten, and would ignore a lower one.
func (s *Server) raiseVersions(reply *filespb.Reply) {
	if s.rewind == 0 {
		return
	}
	raise := func(a *filespb.Attr) {
		if a != nil {
			a.Version = max(a.Version, s.rewind)
		}
	}
	raise(reply.Attr)
	for _, e := range reply.Entries {
		raise(e.Attr)
	}
}

func (s *Server) answer(ctx context.Context, r *filespb.Request) (*filespb.Reply, error) {
	if names.Reads(r) {
		if err := s.confirm(ctx); err != nil {
			return nil, err
		}
		if s.knows(r.Session) {
			return s.durable.Load().Read(r), nil
		}
	}
	reply, flushed, err := s.change(ctx, r)
	if err == nil && flushed != nil && !planted.Is(planted.ReplyBeforeLog) {
		err = s.wait(ctx, flushed)
	}
	if err == nil {
		err = s.confirm(ctx)
	}
	if err != nil {
		return nil, err
	}
	if r.GetGrant() != nil && len(reply.Ranges) > 0 {
		err = s.setDataVolume(ctx, reply.Ranges[0].Volume, true)
	}
	return s.durable.Load().Describe(reply), err
}

// change applies a request, and returns what to wait for before the reply.
func (s *Server) change(ctx context.Context, r *filespb.Request) (reply *filespb.Reply, flushed <-chan struct{}, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if beat, node := r.GetHeartbeat(), s.sessions[r.Session]; beat != nil && node != nil {
		node.heard(beat)
	}
	if s.state.Pending() > maxPending {
		return nil, nil, errs.New(errs.Overloaded, "", "too many changes wait for the index's log")
	}
	apply := func() { reply = s.state.Change(r, s.cfg.RT.Now().UnixNano()) }
	if !s.state.ChangesDirectory(r) {
		apply()
	} else if err := s.changeDirectories(ctx, apply); err != nil {
		return nil, nil, err
	}
	switch {
	case reply.Session != 0:
		s.sessions[reply.Session] = &session{seen: reply.Session}
	case r.GetCloseSession() != nil:
		delete(s.sessions, r.Session)
	case reply.Holder != nil && s.sessions[reply.Holder.Session] != nil:
		reply.Holder.Silent = s.sessions[reply.Holder.Session].silent()
	}
	return reply, s.barrier(), nil
}

// update changes the state for the server's own tasks, and returns what to wait for until that is durable.
func (s *Server) update(change func(*names.State)) (flushed <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(s.state)
	return s.barrier()
}

// barrier returns a channel that is closed when the state is durable, or nil if it is. The caller holds mu.
func (s *Server) barrier() <-chan struct{} {
	if s.state.Pending() == 0 {
		return s.flushing
	}
	task.Notify(s.wakeLog)
	return s.next
}
