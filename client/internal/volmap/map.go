package volmap

import (
	"context"
	"sync"
	"sync/atomic"

	"strake/client/internal/extent"
	"strake/client/internal/writer/write"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/pb"
)

// pageParallel bounds the map pages that one call loads at once.
const pageParallel = 16

// ViewFunc fetches a volume's view; see Log.View.
type ViewFunc func(context.Context, layout.VolumeName) (*pb.OpenVolumeReply, error)

// Config holds a Map's dependencies and options.
type Config struct {
	Log    *Log
	Budget *Budget
	// ReadPage reads the blocks of a map page from the chunk servers into dst.
	ReadPage func(ctx context.Context, dst []byte, where extent.Extent) error
	// Reopen returns the current state of a snapshot that is open. It is nil for other maps.
	Reopen func(ctx context.Context) (*pb.OpenVolumeReply, error)
	// RecoveredView is Log.View, but first recovers the volume if its writer is gone.
	RecoveredView ViewFunc
	// WriteOnce says that a block is never overwritten with different content. A follower can then tolerate a lost log
	// or page.
	WriteOnce bool
	// Salvage makes such a follower count unreachable servers as lost.
	Salvage bool
	// Fixed makes Reload fail for a follower, whose tree then changes only when its user asks for that.
	Fixed bool
}

// Map is the extent map of one open volume or snapshot. One of LoadForWriting,
// LoadSnapshot, Follow and LoadPrefix must succeed before any other use. It is safe for
// concurrent use.
type Map struct {
	cfg    Config
	id     layout.VolumeID
	name   layout.VolumeName
	size   atomic.Int64 // bytes
	role   role
	epoch  layout.Epoch // the lease's epoch, for a writer's map
	closed atomic.Bool

	follower follower

	mu       sync.Mutex // guards all below
	tree     *extent.Map
	overlay  overlay
	stripes  stripeQueue
	payloads map[write.WriteID]*Payload // the writes that are not done or not flushed
	free     []*Payload                 // for reuse
	err      error                      // why the writer failed
	root     []byte                     // a snapshot's root page, as it was first loaded
	charged  int64                      // bytes of tree that the Budget counts
	scratch  []extent.Extent            // reused by Missing
}

// role says how a Map stays up to date.
type role int

const (
	following role = iota // Refresh and CatchUp read the log
	writing               // the writer updates it
	immutable             // a snapshot
)

// New returns the Map of a volume, not loaded yet.
func New(cfg Config, v *pb.Volume) *Map {
	m := &Map{cfg: cfg, id: layout.VolumeID(v.Id), name: layout.VolumeName{Tenant: v.Tenant, Volume: v.Name}}
	m.size.Store(int64(v.SizeBytes))
	m.follower.updating = task.NewSemaphore(cfg.Log.Session.RT, 1)
	return m
}

// Size returns the volume's size in bytes, as of the last Refresh.
func (m *Map) Size() int64 { return m.size.Load() }

// Applied returns the seq of the last stripe that the map shows.
func (m *Map) Applied() layout.Seq {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.tree.Applied()
}

// Covers returns the last seq that the map's newest root covers.
func (m *Map) Covers() layout.Seq {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.tree.Covers()
}

// MemoryBytes returns the memory that the extent tree holds.
func (m *Map) MemoryBytes() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.tree.MemoryBytes()
}

// Err returns why the volume's writer failed, or nil if the writer is running, was closed cleanly or does
// not exist.
func (m *Map) Err() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.err
}

// Close takes the map out of its Budget. Refresh and Allocated fail afterwards.
func (m *Map) Close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closed.Store(true)
	m.cfg.Budget.remove(m)
}

func errClosed(op string) error { return errs.New(errs.Closed, op, "the volume is closed") }

// withPages calls lookup with the lock held, loads the pages that it asks for, and repeats
// until it asks for none.
func (m *Map) withPages(ctx context.Context, lookup func() []extent.PageRef) error {
	for {
		m.mu.Lock()
		need := lookup()
		m.mu.Unlock()
		if len(need) == 0 {
			return nil
		}
		if err := m.LoadPages(ctx, need); err != nil {
			return err
		}
	}
}

// LoadPages reads pages of the extent tree and installs them. The tree verifies each page
// against the checksum in its reference.
func (m *Map) LoadPages(ctx context.Context, refs []extent.PageRef) error {
	return m.cfg.Log.forEach(ctx, len(refs), pageParallel, func(ctx context.Context, i int) error {
		return errs.Wrap(m.loadPage(ctx, refs[i]), "load a page of the extent map")
	})
}

func (m *Map) loadPage(ctx context.Context, ref extent.PageRef) error {
	page := make([]byte, ref.Bytes())
	where := extent.Extent{
		Range: layout.Range{Count: layout.BlockCount(ref.Blocks)},
		Place: extent.Place{Segment: ref.Segment, Offset: ref.Offset, Shape: ref.Shape, Index: ref.Index},
	}
	if err := m.cfg.ReadPage(ctx, page, where); err != nil {
		m.notePageError(err)
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.tree.Install(ref, page)
}
