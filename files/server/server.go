package server

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"strake/files"
	"strake/files/coherence"
	"strake/files/journal"
	"strake/files/kv"
	"strake/files/namelease"
	"strake/files/names"
	"strake/internal/errs"
	"strake/internal/task"
	"strake/proto/filespb"
)

const (
	// closeTimeout bounds the release of a lease. After it, the lease expires instead.
	closeTimeout = 2 * time.Second
	// reloadDelay is how long a server that cannot read its index refuses calls before it stops, so that
	// another server can try.
	reloadDelay = 30 * time.Second
)

// Config describes a name server. All fields but the last three are required.
type Config struct {
	RT           task.Runtime
	Log          *slog.Logger
	Cell         files.Cell
	ID           uint64 // of the index volume
	Tenant, Name string
	ChunkServer  uint64
	Secret       []byte
	// CheckpointBytes is the length of the log below which no checkpoint is due. Default: 512 KiB.
	CheckpointBytes uint64
	// LabelBatch is the number of names that the walk of a new quota visits in one transaction. Default: 512.
	LabelBatch int
	// Without is a rule that a simulation disables, to show that it detects the resulting errors.
	Without coherence.Rule
}

// Server is a name server. It is safe for concurrent use.
type Server struct {
	cfg   Config
	ctx   context.Context // its cause says why the server has ended
	stop  context.CancelCauseFunc
	tasks task.Scope
	epoch uint64 // of its lease on the index volume; Run sets it first

	// ready is closed when the server serves, or has failed to load the index. The three fields below do not change after that.
	ready   chan struct{}
	loadErr error
	journal *journal.Journal
	// rewind is a plain integer, because it is a bound for clocks and volume numbers alike. See filespb.ReportFileSystemReply.
	rewind uint64

	// durable is the state as of the last flushed batch, from which reads are answered. It is nil until the index is loaded.
	durable atomic.Pointer[names.View]
	// held is what snapshots hold as of the last measurement, for the reports. It is nil if they hold nothing.
	held atomic.Pointer[filespb.HeldBySnapshots]
	// wakeLog tells writeLog that there are changes.
	wakeLog chan struct{}
	// confirming lets one call at a time ask the leader whether the server still has its lease.
	confirming *task.Semaphore

	mu          sync.Mutex    // guards all below
	state       *names.State  // the newest state, which may be ahead of the log
	next        chan struct{} // closed when the changes that no batch has taken yet are durable
	flushing    chan struct{} // closed when the batch in flight is durable; nil if there is none
	sessions    map[files.Session]*session
	renumbered  renumberings
	queues      map[files.Inode]*queue
	leases      *namelease.Table
	termEnded   chan struct{}                  // closed, and replaced, when a term ends for which a change may wait
	validUntil  time.Time                      // no other name server serves before this time
	appendingAt time.Time                      // when the write of the log that is in flight began; zero if there is none
	problem     string                         // why the server cannot load or write the index, for the reports
	fromCell    *filespb.ReportFileSystemReply // the leader's reply to the last report
	settings    names.Settings                 // from that reply
	quotas      knownQuotas
	nameless    map[files.Inode]bool // the removed files that nodes had open at the last tick
}

// New returns a Server that ends with ctx. The caller must call Run.
func New(ctx context.Context, cfg Config) *Server {
	s := &Server{
		cfg:        cfg,
		tasks:      task.Scope{RT: cfg.RT},
		ready:      make(chan struct{}),
		wakeLog:    make(chan struct{}, 1),
		confirming: task.NewSemaphore(cfg.RT, 1),
		next:       make(chan struct{}),
		sessions:   map[files.Session]*session{},
		renumbered: renumberings{},
		queues:     map[files.Inode]*queue{},
		leases:     namelease.New(cfg.Without),
		termEnded:  make(chan struct{}),
	}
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
	_ = s.cfg.RT.Wait(s.ctx, nil) // until the server ends
	return context.Cause(s.ctx)
}

func (s *Server) volumeName() string { return s.cfg.Tenant + "/" + s.cfg.Name }

func (s *Server) close(v files.Volume) {
	ctx, cancel := s.cfg.RT.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	_ = v.Close(ctx) // what matters is flushed, and the cell recovers the rest
}

// start loads the index, and starts the server's tasks.
func (s *Server) start(index files.Volume) error {
	fenced := s.cfg.RT.LeaseNow()
	// The first report also shows that the name still means the volume with this ID.
	first, err := s.report(s.ctx, 0)
	if err != nil {
		return err
	}
	s.every(tick, s.reportIfDue())
	if first.SetBackTo != "" {
		if err := s.setBack(index, first.SetBackTo); err != nil {
			return errs.Wrap(err, "return to the snapshot %s", first.SetBackTo)
		}
	}
	j, tree, err := journal.Open(s.ctx, index)
	if err != nil {
		return err
	}
	if hasPredecessor := s.epoch > 1; hasPredecessor { // It may answer reads until its lease ends.
		if err := s.cfg.RT.Sleep(s.ctx, fenced.Add(leaseWait).Sub(s.cfg.RT.LeaseNow())); err != nil {
			return err
		}
	}
	s.install(j, tree)
	s.tasks.Go(s.writeLog)
	s.every(tick, s.expireSessions)
	s.every(tick, s.labelProjects)
	s.every(tick, (&sorter{Server: s}).run)
	s.every(cleanInterval, s.cleanVolumes())
	s.every(cleanInterval, s.evictDirectories())
	s.announce()
	close(s.ready)
	return nil
}

// install makes a loaded index the server's state. Each session in it gets a full timeout to find the new
// server.
func (s *Server) install(j *journal.Journal, tree *kv.Tree) {
	view := names.NewView(tree, names.Settings{})
	state := names.NewState(view) // This counts all files, so it runs before the lock, which the reports need.
	s.mu.Lock()
	defer s.mu.Unlock()
	view.Settings, state.Settings = s.settings, s.settings
	s.journal, s.state = j, state
	state.Lacking = s.lacking
	state.Books.SetQuotas(s.quotas.list)
	s.applyReport()
	s.rewind = s.fromCell.Rewind
	if s.state.Rewound(s.rewind, s.cfg.RT.Now().UnixNano()) {
		s.cfg.Log.Warn("the index was set back by a metadata restore or an accepted loss, and all sessions have ended")
		task.Notify(s.wakeLog)
	}
	s.state.LoadLapsedLocks(s.cfg.RT.Now().UnixNano())
	j.RequireVersion(view.Format())
	for id := range s.state.Sessions() {
		s.addSession(id, 0)
	}
	s.cfg.Log.Info("name server started", "clock", view.Clock(), "sessions", len(s.sessions))
	s.durable.Store(view)
}

// announce reports that the index is loaded, so that no command calls a file system "starting" while nodes
// already use it.
func (s *Server) announce() {
	ctx, cancel := s.cfg.RT.WithTimeout(s.ctx, tick)
	defer cancel()
	_, _ = s.report(ctx, 0) // the periodic report follows
}

// failToLoad ends the server. If another server would fail too, it first returns the error to the nodes for a while.
func (s *Server) failToLoad(err error) {
	switch errs.KindOf(err) {
	case errs.Corrupt:
		s.loadErr = files.IndexDamaged(s.volumeName(), err)
	case errs.Version:
		s.loadErr = errs.Wrap(err, "load file system %s", s.volumeName())
	}
	if s.loadErr != nil {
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
	s.problem = err.Error()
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
