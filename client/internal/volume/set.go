package volume

import (
	"context"
	"slices"
	"sync"
	"time"

	"strake/client/internal/buffer"
	"strake/client/internal/gc"
	"strake/client/internal/peers"
	"strake/client/internal/reader"
	"strake/client/internal/session"
	"strake/client/internal/takeover"
	"strake/client/internal/throttle"
	"strake/client/internal/volmap"
	"strake/client/internal/writer"
	"strake/client/internal/writer/write"
	"strake/client/stats"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/membudget"
	"strake/internal/task"
)

// closeTimeout bounds the closing of a volume that the application does not close itself.
const closeTimeout = 30 * time.Second

// Config configures a Set. See client.Config for the limits.
type Config struct {
	MemoryCap, MapCap        int64
	WriteBudget              *membudget.Budget // writers borrow from it to exceed MemoryCap; may be nil
	Widening                 write.Widening
	MapHeaders, CloseHeaders int64
	GC                       gc.Policy
	Processors               int // how many processors the process may use
	Buffers                  *buffer.Pool
	SharedBuffers            bool
	Meter                    *stats.Meter
	Trace                    *stats.Trace
	// RecoverApart recovers a volume under a session of its own.
	RecoverApart func(ctx context.Context, id layout.VolumeID) error

	// Optional observers of the writers' actions and of the collectors' rounds.
	OnAction func(l session.Lease, isMap bool, a *write.Action)
	OnRound  func(gc.Round)
}

// Set is the open volumes of one connection to a cell. It is safe for concurrent use.
type Set struct {
	Session  *session.Session
	Log      *volmap.Log
	Takeover *takeover.Manager

	cfg     Config
	peers   *peers.Peers
	reading *reader.Shared
	writing *writer.Shared
	maps    volmap.Budget
	qos     *throttle.Volumes
	done    chan struct{} // closed when Close or Abandon has finished
	err     error         // set before done is closed

	mu       sync.Mutex      // guards all below
	writers  []*Handle       // the newest writing handle of each volume
	replaced []*Handle       // older writing handles that have not been closed
	reserved map[string]bool // names of volumes that are being opened for writing
	closed   bool
}

// NewSet takes over the Peers and their session, which is open, and starts the session.
func NewSet(p *peers.Peers, cfg Config) *Set {
	s := &Set{Session: p.Session, Log: &volmap.Log{Session: p.Session, Shards: p}, cfg: cfg, peers: p,
		maps: volmap.Budget{Limit: cfg.MapCap}, done: make(chan struct{}), reserved: map[string]bool{}}
	s.reading, s.writing = reader.NewShared(p, cfg.Buffers, cfg.Processors), writer.NewShared(p.Builder, p.Builder.Yield, cfg.Processors)
	s.reading.SharedBuffers = cfg.SharedBuffers
	s.Takeover = &takeover.Manager{Session: s.Session, Catalog: s.Log, Chunks: p, Builder: p.Builder, Coders: p.Coders, RecoverApart: cfg.RecoverApart,
		Reserve: func(n layout.VolumeName) (func(), error) { return s.reserve("take the volume over", n, false) }}
	s.qos = throttle.NewVolumes(s.Session)
	s.Session.Writers, s.Session.QoSChanged = s.sessionWriters, s.qos.Changed
	s.Session.Start()
	return s
}

// Close closes the volumes that are open for writing, then the session and the connections.
// It returns the first error. A second call waits for the first.
func (s *Set) Close() error {
	return s.shutDown(func(writers, replaced []*Handle) error {
		ctx, cancel := s.Session.RT.WithTimeout(context.Background(), closeTimeout)
		defer cancel()
		group := task.NewGroup(s.Session.RT)
		for _, h := range writers {
			group.Go(func() error { return h.Close(ctx) })
		}
		for _, h := range replaced {
			group.Go(func() error { _ = h.Close(ctx); return nil }) // its user got the error when it lost the lease
		}
		err := group.Wait()
		s.Session.Close()
		s.peers.Close()
		s.reading.Close()
		return err
	})
}

// Abandon shuts the Set down as a crash would: it flushes nothing and releases nothing.
func (s *Set) Abandon() {
	_ = s.shutDown(func(writers, replaced []*Handle) error {
		s.Session.Cancel()
		for _, h := range append(writers, replaced...) {
			h.abandon()
		}
		s.peers.Close()
		s.reading.Close()
		s.Session.Abandon()
		return errs.New(errs.Closed, "", "the cell was abandoned")
	})
}

// shutDown refuses further writers and calls stop, or waits for an earlier call of shutDown to finish.
func (s *Set) shutDown(stop func(writers, replaced []*Handle) error) error {
	s.mu.Lock()
	first, writers, replaced := !s.closed, slices.Clone(s.writers), slices.Clone(s.replaced)
	s.closed = true
	s.mu.Unlock()
	if first {
		s.err = stop(writers, replaced)
		close(s.done)
	}
	_ = s.Session.RT.Wait(context.Background(), s.done) // the context never ends
	return s.err
}

// reserve keeps other callers from opening a volume for writing until release is called.
// Without force it fails if the volume is open for writing here.
func (s *Set) reserve(op string, n layout.VolumeName, force bool) (release func(), err error) {
	name := n.String()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reserved[name] || !force && slices.ContainsFunc(s.writers, func(h *Handle) bool { return h.Name == name && h.Writer.Err() == nil }) {
		return nil, errs.New(errs.LeaseHeld, op, "%s has it open for writing in this process", s.Session.Owner).
			WithHint("close it first, or open it with Force")
	}
	s.reserved[name] = true
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.reserved, name)
	}, nil
}

// register adds a writing handle, so that it gets the session's events and is closed with the
// Set. It returns the handle of the same volume that it replaces, if any.
func (s *Set) register(h *Handle) (old *Handle, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch i := slices.IndexFunc(s.writers, func(other *Handle) bool { return other.ID == h.ID }); {
	case s.closed:
		return nil, errs.New(errs.Closed, "open "+h.Name, "the cell is closed")
	case s.Session.ID() != h.Writer.Lease().SessionID:
		return nil, errs.New(errs.LeaseLost, "open "+h.Name, "the session ended while the volume was being opened").WithHint("open it again")
	case i < 0:
		s.writers = append(s.writers, h)
	default:
		old, s.writers[i] = s.writers[i], h
		s.replaced = append(s.replaced, old)
	}
	return old, nil
}

func (s *Set) unregister(h *Handle) {
	s.mu.Lock()
	defer s.mu.Unlock()
	same := func(other *Handle) bool { return other == h }
	s.writers, s.replaced = slices.DeleteFunc(s.writers, same), slices.DeleteFunc(s.replaced, same)
}

func (s *Set) sessionWriters() []session.Writer {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := make([]session.Writer, len(s.writers))
	for i, h := range s.writers {
		list[i] = h.Writer
	}
	return list
}
