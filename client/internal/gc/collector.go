package gc

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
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
	"strake/internal/space/backpressure"
	"strake/internal/space/collect"
	"strake/internal/task"
	"strake/proto/pb"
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
	RelocationDepth(blocks layout.BlockCount) int
	ReserveRelocation(ctx context.Context, length layout.ShardOffset) (_ layout.Geometry, unused layout.ShardOffset, _ error)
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

// Space receives the Collector's reports. See session.Lease.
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
	Interval   time.Duration     // time between background checks; 0 or negative disables them
	Busy, Idle collect.Goal      // the goals while the application is writing, and while it is idle
	BatchRows  layout.BlockCount // rows of a segment that one relocation fills
}

// Config is what a Collector works on. All fields but Policy are required.
type Config struct {
	Policy
	RT        task.Runtime
	Log       *slog.Logger
	Volume    layout.VolumeID
	Geometry  layout.Geometry     // the volume's geometry when the Collector starts
	Class     func() layout.Class // returns the writer's class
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
	Segments   int   // segments that were emptied
	Garbage    int64 // garbage that remains, with parity
	Needed     int64 // space that the live data needs
	Blocked    int64 // size of the segments that snapshots need
	Inherits   int64 // live data in segments of ancestors
	Unreadable int   // victims with a live block that could not be read
}

// Collector collects the garbage of one volume. It is safe for concurrent use.
type Collector struct {
	cfg        Config
	ctx        context.Context // ends with Stop or with the writer
	cancel     context.CancelFunc
	background chan struct{} // closed when the background task has ended
	short      atomic.Bool   // space was short at the last report
	reorderer  *Reorderer    // nil unless the Collector works in the background

	running    *task.Semaphore // guards all below
	core       *collect.Core
	segments   segmentCache
	reshaping  bool // some segments have a former geometry of the volume
	limiter    limiter
	wideBursts activity
	wideWrites rateMeter
	writes     activity       // tracks the application's writes
	consumed   write.Consumed // what the application had consumed when the last round began
	scan       scan           // the search for blocks that are out of order
	avoiding   bool           // at the last report, the writer was avoiding a failed server and could not use its space
	// disputed lists the segments whose data and parity disagree.
	disputed []layout.SegmentID
	// failedSurveys counts how often in a row the snapshots could not be measured.
	failedSurveys int
}

// Start returns a Collector, which checks the volume in the background if the policy has an
// interval.
func Start(cfg Config) *Collector {
	cfg.BatchRows = cmp.Or(cfg.BatchRows, layout.MaxUnit/layout.BlockSize)
	goals := collect.Config{Busy: cmp.Or(cfg.Busy, collect.Busy), Idle: cmp.Or(cfg.Idle, collect.Idle), MaxMapSegments: extent.MaxMapSegments / 2}
	c := &Collector{cfg: cfg, background: make(chan struct{}), running: task.NewSemaphore(cfg.RT, 1),
		core: collect.New(goals, cfg.Geometry), segments: segmentCache{}}
	c.ctx, c.cancel = context.WithCancel(cfg.Writer.Context())
	if cfg.Interval > 0 {
		cfg.Writer.WaitForSpace(true)
		cfg.RT.Go(c.run)
		c.reorderer = startReorderer(c)
	} else {
		close(c.background)
	}
	return c
}

// Reorderer returns what the volume's reader should report scattered ranges to, or nil if the policy has no interval.
func (c *Collector) Reorderer() reader.Reorderer {
	if c.reorderer == nil {
		return nil
	}
	return c.reorderer
}

// Stop cancels any collection, and waits for the background tasks as long as ctx allows. The recording of a
// root is not cancelled; the writer waits for it.
func (c *Collector) Stop(ctx context.Context) {
	c.cancel()
	_ = c.cfg.RT.Wait(ctx, c.background) // the caller's next step sees that ctx has ended
	if c.reorderer != nil {
		_ = c.cfg.RT.Wait(ctx, c.reorderer.done)
	}
}

// Collect restores the volume's logical order and cleans it down to its idle goal. It then
// evacuates its lost segments, and flattens it if that was requested.
func (c *Collector) Collect(ctx context.Context) (Report, error) {
	var s collection
	err := c.collect(ctx, &s)
	return s.report, err
}

// collection is what the shell carries from round to round.
type collection struct {
	background bool       // no caller waits for the result
	busy       bool       // the application writes
	reordered  bool       // reordering has already run
	sealed     bool       // wasteful open segments have been sealed
	measured   layout.Seq // where the log ended when the last measurement began
	surveyErr  error      // why that measurement is incomplete, if the caller should get an error
	report     Report
}

// round is a round in progress.
type round struct {
	collect.Round
	done     Round // passed to RoundDone
	failures int   // victims that could not be read
}

// collect runs one collection.
func (c *Collector) collect(ctx context.Context, s *collection) error {
	if err := c.running.Acquire(ctx); err != nil {
		return errs.Wrap(err, "wait for the cleaning in progress")
	}
	defer c.running.Release()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c.cfg.RT.Go(func() {
		_ = c.cfg.RT.Wait(ctx, c.ctx.Done())
		cancel()
	})
	defer c.cfg.Writer.CloseCold()
	defer c.cfg.Writer.SetWriteLimit(0)
	s.busy = s.background && (c.busy() || s.busy)
	c.core.Begin(s.background)
	err := c.runRounds(ctx, s)
	if report, send := c.core.End(err, c.cfg.Writer.Starved(), c.avoiding); send {
		_ = c.report(ctx, s, report, &usage{}) // The next collection reports again.
	}
	return err
}

// runRounds runs rounds until there is nothing left to do.
func (c *Collector) runRounds(ctx context.Context, s *collection) error {
	for {
		narrow := s.background && c.core.Target() != c.core.Geometry // Reordering would allocate a segment only to reject it.
		if !s.busy && !s.reordered && !narrow && c.core.Level() < backpressure.Short {
			interrupted, err := c.reorder(ctx, &s.report)
			if err != nil {
				return err
			}
			s.busy = interrupted && s.background // Cleaning to the idle goal would move blocks that the scan then moves again.
			s.reordered = !s.busy
			c.core.NewPasses()
		}
		began := c.cfg.RT.Now()
		next, err := c.plan(ctx, s)
		if next == nil && err == nil {
			return s.surveyErr
		}
		var moved int64
		if next != nil {
			moved, err = c.runRound(ctx, &round{Round: *next}, &s.report)
			s.busy = s.busy && c.busy()
		}
		now := c.cfg.RT.Now()
		if !c.core.Finished(now, next, collect.Outcome{Moved: moved, Took: now.Sub(began), Err: err, Waiting: c.cfg.Writer.Starved()}) {
			return err
		}
		if err != nil {
			c.cfg.Writer.CloseCold()
			_ = c.cfg.RT.Sleep(ctx, collect.RetryDelay) // The next call sees that ctx has ended.
		}
	}
}

// plan measures the volume, updates the collection's report, and returns the next round or nil.
func (c *Collector) plan(ctx context.Context, s *collection) (*collect.Round, error) {
	u, err := c.assess(ctx, s)
	if err != nil {
		return nil, err
	}
	r, err := c.core.Plan(c.cfg.RT.Now(), &u.Usage)
	// A cell that lacks servers or space may grant a narrow segment, so ask for it before moving anything.
	if r != nil && len(r.Victims) > 0 && !r.Compact && r.Geometry.Valid() {
		granted, _, reserveErr := c.reserve(ctx, r, r.Victims)
		if reserveErr != nil && (errs.KindOf(reserveErr) != errs.NoSpace || c.writerStopped()) {
			return nil, reserveErr
		}
		if reserveErr == nil && granted != r.Geometry {
			r, err = c.core.Replan(c.cfg.RT.Now(), &u.Usage, r, granted)
		}
	}
	s.report.Garbage, s.report.Needed = c.core.Garbage(&u.Usage)
	s.report.Blocked, s.report.Inherits = u.blocked, 0
	for _, segment := range u.Inherited {
		s.report.Inherits += segment.Live.Bytes()
	}
	return r, err
}

// runRound empties the segments of a round, and adds the result to report.
func (c *Collector) runRound(ctx context.Context, r *round, report *Report) (moved int64, err error) {
	consumed := c.cfg.Writer.Consumed()
	c.cfg.Writer.SetWriteLimit(c.core.Start(&r.Round, consumed.Payload-c.consumed.Payload, consumed.Stored-c.consumed.Stored))
	c.consumed = consumed
	r.done = Round{Flat: r.Flat, Compacted: r.Compact, Held: slices.ContainsFunc(r.Victims, func(s collect.Segment) bool { return s.Held })}
	if r.Compact {
		return c.compact(ctx, r, report)
	}
	moved, err = c.relocate(ctx, r)
	report.Moved += moved
	report.Unreadable += r.failures
	// A round that ran out of space still records a root if the root may free some space.
	rootFrees := moved > 0 || len(r.Dead)+len(r.MapSegments) > 0
	if err != nil && (errs.KindOf(err) != errs.NoSpace || !rootFrees) {
		return moved, err
	}
	r.done.Emptied = len(r.Victims) + len(r.Dead) - r.failures
	return moved, c.finishRound(ctx, r, report, err)
}

// finishRound records a root that no longer refers to the segments that a round emptied.
// moveErr is why not all of its blocks were moved, or nil.
func (c *Collector) finishRound(ctx context.Context, r *round, report *Report, moveErr error) error {
	c.cfg.Writer.MovePages(r.MapSegments, r.Flat)
	c.cfg.Writer.CloseCold() // so that the next round finds the cold segment sealed, and counts it
	if err := cmp.Or(c.cfg.Writer.Checkpoint(ctx), moveErr); err != nil {
		return err
	}
	report.Segments += r.done.Emptied
	c.cfg.RoundDone(r.done)
	return nil
}

// writerStopped reports whether the volume's writer has ended.
func (c *Collector) writerStopped() bool { return c.cfg.Writer.Context().Err() != nil }
