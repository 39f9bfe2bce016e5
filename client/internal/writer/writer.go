package writer

import (
	"context"
	"sync/atomic"
	"time"

	"strake/client/internal/buffer"
	"strake/client/internal/peers"
	"strake/client/internal/peers/lateness"
	"strake/client/internal/session"
	"strake/client/internal/throttle"
	"strake/client/internal/volmap"
	"strake/client/internal/writer/write"
	"strake/client/stats"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/membudget"
	"strake/internal/qos"
	"strake/internal/task"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/stripe"
	"strake/proto/transport"
)

// Peers reaches the chunk servers.
type Peers interface {
	// ConnectError returns why the last attempt to connect to a server failed, or nil.
	ConnectError(server layout.ServerID) error
	// Submit sends a call without blocking. The call's Done runs exactly once.
	Submit(ctx context.Context, to peers.Target, call *transport.Call)
	// Unresponsive reports whether a server fails to answer a ping in time.
	Unresponsive(ctx context.Context, server layout.ServerID) bool
	// NoteReply records what a reply says about its class's limit.
	NoteReply(class layout.Class, r *frame.Reply, now time.Time)
	// Judge says whether a request is late, and Ended records its outcome. Neither blocks.
	Judge(r lateness.Request, tenant layout.TenantID, now time.Time) peers.Verdict
	Ended(r lateness.Request, reply frame.Reply, err error, now time.Time)
	// Abandoned and SuspectServers call the same methods of the process's lateness.Estimator.
	Abandoned(r lateness.Request, now time.Time)
	SuspectServers(now time.Time) (unanswered, slow []layout.ServerID)
}

// Config configures a Writer.
type Config struct {
	Lease   session.Lease
	View    *pb.OpenVolumeReply // the volume after recovery
	LastSeq layout.Seq          // where its log ends
	Map     *volmap.Map         // loaded by LoadForWriting
	Class   func() layout.Class
	Limit   *throttle.Volume // may be nil
	Job     qos.JobID

	Peers   Peers
	Shared  *Shared
	Buffers *buffer.Pool
	Stats   *stats.Recorder
	// ReadBlocks reads whole blocks of the volume, for unaligned writes.
	ReadBlocks func(ctx context.Context, buf []byte, first layout.BlockNumber) error

	// MemoryCap bounds the bytes that are written and not flushed. If Budget is not nil, the writer
	// borrows from it to raise the cap, up to MostMemory.
	MemoryCap int64
	Budget    *membudget.Budget
	Widening  write.Widening
	// MapHeaders is how many stripes make a map checkpoint due. CloseHeaders is how many make a checkpoint
	// worthwhile on Close and before a tag.
	MapHeaders, CloseHeaders int64

	// Observe, if not nil, sees each action of the data core and the map writer, with the
	// lock held. It also turns on checks of their invariants after each event.
	Observe func(isMap bool, a *write.Action)
}

// Writer writes one volume. It is safe for concurrent use.
type Writer struct {
	cfg      Config
	session  *session.Session
	rt       task.Runtime
	name     string
	tenant   layout.TenantID
	geometry atomic.Pointer[layout.Geometry]
	began    time.Time
	ctx      context.Context // ends with Abort
	cancel   context.CancelFunc

	m        volmap.Guarded // its lock guards the rest of this block
	core     *write.Core
	maps     *write.MapWriter
	pages    pageState
	flushes  map[write.FlushID]*Completion
	lastID   uint64
	unwaited int            // writes in flight that no caller waits for; a flush covers them
	full     bool           // the core is at the memory cap
	borrowed int64          // bytes borrowed from cfg.Budget
	writable signal         // the core accepts writes again, or the writer has ended
	changed  signal         // a core got an event
	err      error          // why the writer ended
	ended    chan struct{}  // closed when err is set
	lastSeq  layout.Seq     // where the log ends, once the core is released
	refused  error          // why the last allocation failed, or nil
	actions  []write.Action // scratch
	scratch  [1]stripe.Range
	throttle throttle.Bucket // slows writes when space is short
	discards bool            // discards were submitted since the last map checkpoint began
	failover failover

	locks       rangeLock
	checkpoints checkpointer
	jobs        jobQueue
	timer       *timer
	tasks       task.Scope
	collect     chan struct{} // wakes the garbage collector
	throttled   atomic.Bool   // the throttle has a limit

	acked, flushed atomic.Uint64 // seqs for request headers; written with the lock held
	noMovesUntil   atomic.Int64  // on the clock of now(); the cell's failover budget is exhausted until then
}

// core is what the data core and the map writer have in common.
type core interface {
	Granted(now time.Duration, id write.RequestID, segments []write.Segment, err error)
	Appended(now time.Duration, r write.Reply, err error)
	Synced(now time.Duration, id write.SyncID, err error)
	Sealed(now time.Duration, segment layout.SegmentID, err error)
	Scan(now time.Duration) []write.Outstanding
	Leave(now time.Duration, o write.Outstanding) bool
	SetSuspects(servers []layout.ServerID)
	CanAvoid(server layout.ServerID) bool
	HasSpare(now time.Duration) bool
	Unflushed() int64
	ServerDown(now time.Duration, server layout.ServerID)
	Vacate(now time.Duration, segments []layout.SegmentID)
	LeaseLost(now time.Duration, err error)
	Tick(now time.Duration)
	NextTick() (at time.Duration, ok bool)
	Check() error
}

// New starts a Writer. The caller ends it with Abort and Wait, after Close or instead of it.
func New(cfg Config) *Writer {
	s, v := cfg.Lease.Session, cfg.View.Volume
	geometry := layout.Geometry{K: uint8(v.GetGeometry().GetK()), M: uint8(v.GetGeometry().GetM())}
	coreCfg := write.Config{Cell: s.Cell(), Volume: cfg.Lease.Volume, Epoch: cfg.Lease.Epoch, LastSeq: cfg.LastSeq, Geometry: geometry,
		MemoryCap: cfg.MemoryCap, Widening: cfg.Widening}
	w := &Writer{
		cfg: cfg, session: s, rt: s.RT, began: s.RT.Now(), m: cfg.Map.Guarded(), core: write.New(coreCfg),
		name: layout.VolumeName{Tenant: v.Tenant, Volume: v.Name}.String(), tenant: layout.TenantOf(v.Tenant),
		flushes: map[write.FlushID]*Completion{}, ended: make(chan struct{}), collect: make(chan struct{}, 1), tasks: task.Scope{RT: s.RT},
	}
	w.SetGeometry(geometry)
	coreCfg.LastSeq, coreCfg.MemoryCap = 0, mapMemory
	w.maps = write.NewMap(coreCfg)
	w.shareSuspects(w.core, 0)
	w.acked.Store(uint64(cfg.LastSeq))
	w.ctx, w.cancel = context.WithCancel(context.Background())
	w.checkpoints = checkpointer{roots: volmap.NewRoots(cfg.Map, cfg.View), slot: task.NewSemaphore(w.rt, 1), due: make(chan struct{}, 1)}
	w.cfg.View = nil // it may list many segments
	w.jobs.start(w.rt, cfg.Shared.workers, w.perform)
	w.timer = startTimer(w.rt, w.tick)
	w.tasks.Go(w.checkpointWhenDue)
	return w
}

// Name returns the volume's name.
func (w *Writer) Name() string { return w.name }

// Geometry returns the volume's geometry.
func (w *Writer) Geometry() layout.Geometry { return *w.geometry.Load() }

// SetGeometry records a change of the volume's geometry. Each segment has its own geometry, which the metadata service
// chooses.
func (w *Writer) SetGeometry(g layout.Geometry) { w.geometry.Store(&g) }

// Lease returns the lease that the writer holds.
func (w *Writer) Lease() session.Lease { return w.cfg.Lease }

// Context returns a context that ends with Abort.
func (w *Writer) Context() context.Context { return w.ctx }

// Writes returns how many writes of data the application has submitted.
func (w *Writer) Writes() uint64 { return w.cfg.Stats.Writes.Load() }

// Seqs returns where the log ended when the writer began, and the last acknowledged and the
// last flushed seq. The acknowledged seq covers every write that has completed.
func (w *Writer) Seqs() (first, acked, flushed layout.Seq) {
	w.m.Lock() // a write completes before its critical section publishes the seq
	defer w.m.Unlock()
	return w.cfg.LastSeq, layout.Seq(w.acked.Load()), w.core.FlushedSeq()
}

// Err returns why the writer has ended, or nil while it works. After Close its kind is Closed.
func (w *Writer) Err() error {
	w.m.Lock()
	defer w.m.Unlock()
	return w.err
}

// ServerDown makes the writer stop using a chunk server that the cell has marked down.
func (w *Writer) ServerDown(server layout.ServerID) {
	w.inputBoth(func(c core, now time.Duration) { c.ServerDown(now, server) })
}

// Vacate makes the writer seal segments whose devices are being drained.
func (w *Writer) Vacate(segments []layout.SegmentID) {
	w.inputBoth(func(c core, now time.Duration) { c.Vacate(now, segments) })
}

// Lose ends the writer because its lease is gone. Writes and flushes in flight get err.
func (w *Writer) Lose(err error) {
	w.inputBoth(func(c core, now time.Duration) { c.LeaseLost(now, err) })
}

func (w *Writer) tick() {
	w.inputBoth(func(c core, now time.Duration) {
		w.watch(c, now)
		c.Tick(now)
		if next, ok := c.NextTick(); w.cfg.Observe != nil && ok && next <= now {
			must(errs.New(errs.Internal, "tick", "the next is due at %v, and it is %v: the client would spin", next, now))
		}
	})
}

// Close writes a last map checkpoint if that is worthwhile, flushes, seals all segments and
// releases the lease.
func (w *Writer) Close(ctx context.Context) error {
	err := w.closeMapWriter(ctx)
	if releaseErr := w.release(ctx); err == nil {
		err = releaseErr
	}
	return err
}

func (w *Writer) release(ctx context.Context) error {
	w.input(w.core.Release)
	if err := w.rt.Wait(ctx, w.ended); err != nil {
		return errs.As(err, errs.KindOf(err), "seal the open segments")
	}
	w.m.Lock()
	err, last := w.err, w.lastSeq
	w.m.Unlock()
	if errs.KindOf(err) != errs.Closed {
		return err
	}
	return errs.Wrap(w.cfg.Lease.Release(ctx, last), "release the lease")
}

// Abort ends the writer at once, and cancels its calls. Writes and flushes in flight get err.
func (w *Writer) Abort(err error) {
	w.Lose(err)
	w.cancel()
}

// Wait waits for the writer's goroutines after Abort.
func (w *Writer) Wait() {
	w.timer.stop()
	w.jobs.stop()
	w.tasks.Close()
}

// end stops the writer for good. The caller holds the lock.
func (w *Writer) end(err error) {
	if w.err != nil {
		return
	}
	w.err = err
	if errs.KindOf(err) != errs.Closed {
		w.m.Fail(err)
	}
	close(w.ended)
	w.writable.broadcast()
	w.changed.broadcast()
}

// now returns the time as the cores count it.
func (w *Writer) now() time.Duration {
	if w.rt == task.Real {
		return time.Since(w.began) // reads one clock where Now reads two, for every event
	}
	return w.rt.Now().Sub(w.began)
}

// must stops the process at a broken invariant, because continuing could corrupt data.
func must(err error) {
	if err != nil {
		panic(err)
	}
}
