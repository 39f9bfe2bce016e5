package gc

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"strake/client/internal/buffer"
	"strake/client/internal/compact"
	"strake/client/internal/extent"
	"strake/client/internal/gc/clean"
	"strake/client/internal/reader"
	"strake/client/internal/writer/write"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/pb"
)

const (
	// A collection that has no room for relocated blocks waits spaceDelay, at most spaceTries
	// times in a row, for the segments that earlier roots retired. While writes wait, it stops after
	// starvedWait: only then do writers return their unused space, which may be what it lacks.
	spaceTries  = 100
	starvedWait = 3 * time.Second
	spaceDelay  = 100 * time.Millisecond
	// A flatten that has no room waits flattenTries times, because the reported room lags by a heartbeat.
	flattenTries = 30
)

// Catalog looks up volumes and segments in the metadata service.
type Catalog interface {
	Volume(ctx context.Context, id layout.VolumeID) (*pb.Volume, error)
	// Locate returns those of the segments that still exist.
	Locate(ctx context.Context, ids []layout.SegmentID) ([]*pb.Segment, error)
}

// Map is the volume's extent map. See volmap.Map for the methods.
type Map interface {
	Size() int64
	Applied() layout.Seq
	Lookup(ctx context.Context, r layout.Range) ([]extent.Extent, error)
	Settle(ctx context.Context) error
	DataSegments(ctx context.Context) ([]extent.SegmentLive, error)
	MapSegments(ctx context.Context) ([]extent.SegmentLive, error)
	LiveIn(ctx context.Context, id layout.SegmentID) ([]clean.Live, error)
	Forget(ids ...layout.SegmentID)
}

// Reader reads extents from the chunk servers.
type Reader interface {
	Fetch(ctx context.Context, class layout.Class, into buffer.Vec, pieces []reader.Piece) error
}

// Writer appends to the volume's log. See writer.Writer for the methods.
type Writer interface {
	Context() context.Context
	Writes() uint64
	RelocationRoom(ctx context.Context) (layout.Geometry, layout.BlockCount, error)
	Relocate(ctx context.Context, list []clean.Live, data *buffer.Buffer) (moved layout.BlockCount, wait func(context.Context) error, err error)
	CloseCold()
	SetGeometry(layout.Geometry)
	Seal(ctx context.Context, ids []layout.SegmentID) error
	MovePages(mapSegments []layout.SegmentID, flat bool)
	Checkpoint(ctx context.Context) error

	Unsealed() (data, pages []write.Unsealed)
	Consumed() write.Consumed
	SetWriteLimit(limit int64)
	CollectRequests() <-chan struct{}
	WaitForSpace(wait bool)
	Starved() bool
	UseLateServers() (avoiding bool)
	StopWaiting(seq layout.Seq)
}

// Space takes the Collector's reports. See session.Lease.
type Space interface {
	ReportSpace(ctx context.Context, r *pb.ReportSpaceRequest) (*pb.ReportSpaceReply, error)
}

// Compactor empties segments that snapshots hold. See compact.Compactor.
type Compactor interface {
	CatchUp(ctx context.Context, version uint64, class layout.Class) (done bool, err error)
	Survey(ctx context.Context, r compact.Request) (compact.Survey, error)
	Compact(ctx context.Context, r compact.Round) (moved int64, err error)
}

// Policy says when and how far a volume is cleaned. Zero goals and a zero BatchRows select
// the defaults; the simulation, whose volumes are tiny, sets them.
type Policy struct {
	Interval   time.Duration     // between background checks; 0 or negative: none
	Busy, Idle clean.Goal        // while the application writes, and otherwise
	BatchRows  layout.BlockCount // rows of a segment that one relocation fills
}

// Config is what a Collector works on. All fields but Policy are required.
type Config struct {
	Policy
	RT        task.Runtime
	Log       *slog.Logger
	Volume    layout.VolumeID
	Geometry  layout.Geometry
	Class     func() layout.Class // the writer's
	Catalog   Catalog
	Space     Space
	Compactor Compactor
	Map       Map
	Reader    Reader
	Writer    Writer
	Buffers   *buffer.Pool
	// OthersReading reports whether foreground reads compete for the volume's devices.
	OthersReading func(now time.Time) bool
	// RoundDone is called after each round that succeeded.
	RoundDone func(Round)
}

// Round describes a finished round.
type Round struct {
	Emptied   int  // segments
	Held      bool // a snapshot still holds one of them
	Raced     bool // a write replaced a block while it was being relocated
	Flat      bool // the root declares the clone independent of its ancestors
	Compacted bool // it moved the blocks of snapshots too
	Reordered bool // it moved blocks to restore their logical order
}

// Report is the result of a collection. Sizes are in bytes.
type Report struct {
	Moved      int64 // live data that was relocated, without parity
	Segments   int   // that were emptied
	Garbage    int64 // that remains, with parity
	Needed     int64 // by the live data
	Blocked    int64 // in segments that snapshots need
	Inherits   int64 // live data in segments of ancestors
	Unreadable int   // victims with a live block that could not be read
}

// Collector collects the garbage of one volume. It is safe for concurrent use.
type Collector struct {
	cfg        Config          // running guards its Geometry
	ctx        context.Context // ends with Stop or with the writer
	cancel     context.CancelFunc
	background chan struct{} // closed when the background task has ended
	short      atomic.Bool   // space was short at the last report

	running   *task.Semaphore // guards all below
	segments  segmentCache
	geometry  layout.Geometry // that relocated blocks get
	reshaping bool            // some segments have a former geometry of the volume
	limiter   limiter
	writes    activity // the application's
	skipped   skipList
	scan      scan // for blocks that are out of order
	failures  int  // victims of the current round that could not be read

	pressure      pressure
	limit         int64 // of the application's writes, in bytes a second; 0: none
	failedSurveys int   // in a row
}

// Start returns a Collector, which checks the volume in the background if the policy has an
// interval.
func Start(cfg Config) *Collector {
	cfg.Busy, cfg.Idle = cmp.Or(cfg.Busy, clean.Busy), cmp.Or(cfg.Idle, clean.Idle)
	cfg.BatchRows = cmp.Or(cfg.BatchRows, layout.MaxUnit/layout.BlockSize)
	c := &Collector{cfg: cfg, background: make(chan struct{}), running: task.NewSemaphore(cfg.RT, 1),
		segments: segmentCache{}, geometry: cfg.Geometry, skipped: skipList{}}
	c.ctx, c.cancel = context.WithCancel(cfg.Writer.Context())
	if cfg.Interval > 0 {
		cfg.Writer.WaitForSpace(true)
		cfg.RT.Go(c.run)
	} else {
		close(c.background)
	}
	return c
}

// Stop cancels any collection, and waits for the background task as long as ctx allows. A
// root that is being recorded continues; the writer waits for it.
func (c *Collector) Stop(ctx context.Context) {
	c.cancel()
	_ = c.cfg.RT.Wait(ctx, c.background) // the caller's next step sees that ctx has ended
}

// Collect restores the volume's logical order and cleans it down to its idle goal. It then
// evacuates its lost segments, and flattens it if that was requested.
func (c *Collector) Collect(ctx context.Context) (Report, error) { return c.collect(ctx, state{}) }

// collect is Collect from a given state.
func (c *Collector) collect(ctx context.Context, s state) (r Report, err error) {
	if err := c.running.Acquire(ctx); err != nil {
		return r, errs.Wrap(err, "wait for the cleaning in progress")
	}
	defer c.running.Release()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c.cfg.RT.Go(func() {
		_ = c.cfg.RT.Wait(ctx, c.ctx.Done())
		cancel()
	})
	defer c.cfg.Writer.CloseCold()
	defer c.setLimit(0)
	s.busy = s.periodic && (c.wroteWithin(c.cfg.Interval) || s.busy)
	if err = c.runRounds(ctx, &s, &r); errs.KindOf(err) == errs.NoSpace || s.periodic && s.pass.number > maxPasses {
		c.giveUp(ctx, s.measured)
	}
	return r, err
}

// runRounds runs rounds until there is nothing left to do.
func (c *Collector) runRounds(ctx context.Context, s *state, r *Report) error {
	for noSpace, progress := 0, c.cfg.RT.Now(); ; {
		if !s.busy && !s.reordered && !c.pressure.short() {
			interrupted, err := c.reorder(ctx, r)
			if err != nil {
				return err
			}
			// The idle goal would move blocks that the rest of the scan moves again.
			s.busy = interrupted && s.periodic
			s.reordered, s.pass = !s.busy, pass{}
		}
		began := c.cfg.RT.Now()
		next, err := c.plan(ctx, s, r)
		if next == nil && err == nil && s.awaitsRoom && !s.periodic && noSpace < flattenTries {
			noSpace++
			_ = c.cfg.RT.Sleep(ctx, spaceDelay) // the next call sees that ctx has ended
			continue
		}
		if next == nil {
			return cmp.Or(err, s.undone)
		}
		s.started = true
		s.pass.mark(next, true)
		c.limitWrites(next)
		moved, err := c.runRound(ctx, s, next, r)
		if s.busy = s.busy && c.wroteWithin(c.cfg.Interval); next.urgent {
			c.pressure.pace.Moved(moved, c.cfg.RT.Now().Sub(began))
		}
		if noSpace++; err == nil || moved > 0 {
			noSpace, progress = 0, c.cfg.RT.Now()
		}
		if err == nil {
			continue
		}
		if errs.KindOf(err) != errs.NoSpace || noSpace == spaceTries || c.cfg.RT.Now().Sub(progress) > starvedWait && c.cfg.Writer.Starved() {
			return err
		}
		s.retry(next)
		_ = c.cfg.RT.Sleep(ctx, spaceDelay) // the next call sees that ctx has ended
	}
}

// runRound relocates the victims' live blocks, finishes the round, and adds the result to
// report.
func (c *Collector) runRound(ctx context.Context, s *state, r *round, report *Report) (moved int64, err error) {
	if c.failures = 0; r.Compacted {
		return c.compact(ctx, s, r, report)
	}
	moved, err = c.relocate(ctx, r)
	report.Moved, report.Unreadable = report.Moved+moved, report.Unreadable+c.failures
	if err != nil && (errs.KindOf(err) != errs.NoSpace || moved == 0) {
		return moved, err
	}
	// A round that ran out of space still gets its root, which may free some.
	r.Emptied = len(r.victims) + len(r.dead) - c.failures
	return moved, c.finishRound(ctx, r, report, err)
}

// finishRound records a root that no longer refers to the segments that a round emptied.
// moveErr is why not all of its blocks were moved, or nil.
func (c *Collector) finishRound(ctx context.Context, r *round, report *Report, moveErr error) error {
	c.cfg.Writer.MovePages(r.mapSegments, r.Flat)
	c.cfg.Writer.CloseCold() // so that the next round finds it sealed, and counts it
	if err := cmp.Or(c.cfg.Writer.Checkpoint(ctx), moveErr); err != nil {
		return err
	}
	report.Segments += r.Emptied
	c.cfg.RoundDone(r.Round)
	return nil
}

// writerStopped reports whether the volume's writer has ended.
func (c *Collector) writerStopped() bool { return c.cfg.Writer.Context().Err() != nil }
