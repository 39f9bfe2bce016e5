package volume

import (
	"cmp"
	"context"
	"sync/atomic"

	"strake/client/internal/buffer"
	"strake/client/internal/compact"
	"strake/client/internal/extent"
	"strake/client/internal/fill"
	"strake/client/internal/gc"
	"strake/client/internal/reader"
	"strake/client/internal/takeover"
	"strake/client/internal/throttle"
	"strake/client/internal/volmap"
	"strake/client/internal/writer"
	"strake/client/internal/writer/write"
	"strake/client/stats"
	"strake/internal/call"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/proto/pb"
)

// Handle is an open volume or snapshot. Its fields do not change once it is open, and it is
// safe for concurrent use.
type Handle struct {
	ID       layout.VolumeID
	Name     string
	Snapshot *pb.Snapshot // nil for a volume
	Index    bool         // the volume is the index of a file system

	Stats  stats.Recorder
	Map    *volmap.Map
	Reader reader.Reader
	Writer *writer.Writer // nil when read-only
	GC     *gc.Collector  // nil when read-only

	calls       *call.Tenant
	damageState damageState
	plain       bool // see Flow.Plain
	set         *Set
	asked       layout.Class // the class that the caller asked for; 0 means the volume's class
	qos         *throttle.Volume
	closed      atomic.Bool   // Close has begun
	done        chan struct{} // closed when Close has finished
	err         error         // set before done is closed
}

// Flow says how the chunk servers schedule a handle's I/O.
type Flow struct {
	Class     layout.Class // 0 means the volume's default class
	Job       string       // "" means no job
	Unlimited bool         // the volume's rate limit does not apply to its reads
	Dense     bool         // see reader.Reader
	Plain     bool         // opening the index volume of a file system fails
	Salvage   bool         // its reads do not wait for servers that are down
	Fixed     bool         // see volmap.Config
}

// newHandle returns a handle whose map is not loaded yet.
func (s *Set) newHandle(v *pb.Volume, snapshot *pb.Snapshot, flow Flow) *Handle {
	n := layout.VolumeName{Tenant: v.Tenant, Volume: v.Name}
	if snapshot != nil {
		n = layout.VolumeName{Tenant: snapshot.Tenant, Volume: snapshot.VolumeName, Snapshot: snapshot.Name}
	}
	h := &Handle{ID: layout.VolumeID(v.Id), Name: n.In(s.Session.Tenant), asked: flow.Class, qos: s.qos.Hold(v), Snapshot: snapshot, Index: v.FileSystemBytes > 0,
		plain: flow.Plain, set: s, done: make(chan struct{})}
	h.Stats = stats.Recorder{Meter: s.cfg.Meter, Trace: s.cfg.Trace, ID: h.ID, Name: h.Name, ClassName: s.Session.ClassName}
	h.Map = volmap.New(volmap.Config{Log: s.Log, Budget: &s.maps, ReadPage: h.readPage, Reopen: h.reopenSnapshot,
		RecoveredView: s.Takeover.ViewForReading, WriteOnce: flow.Dense, Salvage: flow.Salvage, Fixed: flow.Fixed}, v)
	tenant := cmp.Or(s.Session.Tenant, v.Tenant)
	h.calls = s.Session.Calls.Of(tenant)
	h.Reader = reader.Reader{Shared: s.reading, Stats: &h.Stats, Map: h.Map, ID: h.ID, Name: h.Name, Class: h.Class, Limit: h.qos,
		Tenant: layout.TenantOf(tenant), Job: qos.JobOf(tenant, flow.Job), K: uint8(v.GetGeometry().GetK()), Immutable: snapshot != nil,
		Dense: flow.Dense, Files: flow.Dense || h.Index, Salvage: flow.Salvage}
	if flow.Unlimited {
		h.Reader.Limit = nil
	}
	return h
}

// Class returns the class of the handle's I/O. It can change while the handle is open.
func (h *Handle) Class() layout.Class { return cmp.Or(h.asked, h.qos.Class()) }

// TimeCall begins to time an operation against a class's objective. On the volumes of a file system, an operation
// counts only as part of an application's call, because the rest is the file system's own work.
func (h *Handle) TimeCall(ctx context.Context, class layout.Class) call.Timer {
	counter := h.calls.In(class)
	if h.Reader.Files {
		counter.Claim(ctx)
		return call.Timer{}
	}
	return counter.Start(ctx)
}

// load gets the handle's block tokens, checks the class that the caller asked for, and calls
// loadMap. If all of that succeeds, the tokens are renewed until unload.
func (h *Handle) load(ctx context.Context, loadMap func() error) error {
	tokens := h.set.Session.Tokens
	if err := tokens.Hold(ctx, h.ID); err != nil {
		h.set.qos.Release(h.qos)
		return err
	}
	err := tokens.CheckClass(h.ID, h.asked)
	if h.Index && h.plain { // a copy of the index volume alone could be mistaken for a backup
		err = errs.New(errs.InvalidArgument, "", "it is a file system, not a plain volume").
			WithHint("reach its files with `strake mount`, which also has --salvage, and manage it with `strake fs`")
	}
	if err == nil {
		err = loadMap()
	}
	if err != nil {
		tokens.Release(h.ID)
		h.set.qos.Release(h.qos)
	}
	return err
}

func (h *Handle) unload() {
	h.Map.Close()
	h.set.qos.Release(h.qos)
	h.set.Session.Tokens.Release(h.ID)
}

// ReadClass returns the number of a class that a single read asks for.
func (h *Handle) ReadClass(ctx context.Context, name string) (layout.Class, error) {
	class, err := h.set.Session.ReadClass(ctx, h.Name, name)
	if err == nil {
		err = h.set.Session.Tokens.CheckClass(h.ID, class)
	}
	return class, err
}

// WithClass returns the context for a read in a class. A typical read needs no new context, and allocates
// nothing.
func (h *Handle) WithClass(ctx context.Context, class layout.Class) context.Context {
	if class == h.Class() && !h.Reader.Limit.Limited() {
		return ctx
	}
	return call.WithClass(ctx, h.set.Session.ClassName(class))
}

// WithClassAt is WithClass for n bytes at off. It also avoids a new context if their map pages are loaded.
func (h *Handle) WithClassAt(ctx context.Context, class layout.Class, off int64, n int) context.Context {
	if h.Reader.Limit.Limited() || class != h.Class() && h.lacksPages(off, n) {
		return h.WithClass(ctx, class)
	}
	return ctx
}

func (h *Handle) lacksPages(off int64, n int) bool {
	end := min(off+int64(n), h.Map.Size())
	if off < 0 || off >= end {
		return false
	}
	first, last := off/layout.BlockSize, (end-1)/layout.BlockSize
	return len(h.Map.Missing(layout.Range{Start: layout.BlockNumber(first), Count: layout.BlockCount(last - first + 1)})) > 0
}

// pageClass returns the class of the read that needs a page, or else the handle's.
func (h *Handle) pageClass(ctx context.Context) layout.Class {
	if name := call.ClassOf(ctx); name != "" {
		if class, err := h.ReadClass(ctx, name); err == nil { // The read itself reports a wrong name.
			return class
		}
	}
	return h.Class()
}

// Fetch reads an extent from the chunk servers, in the handle's class.
func (h *Handle) Fetch(ctx context.Context, dst []byte, e extent.Extent) error {
	return h.Reader.Fetch(ctx, h.Class(), buffer.Vec{dst}, []reader.Piece{{Extent: e}})
}

func (h *Handle) readPage(ctx context.Context, dst []byte, where extent.Extent) error {
	err := h.Reader.Fetch(ctx, h.pageClass(ctx), buffer.Vec{dst}, []reader.Piece{{Extent: where, Page: true}})
	if err == nil {
		h.Stats.MapPages.Add(1)
	}
	return err
}

// reopenSnapshot also fetches the block tokens again, because a compaction extends what they cover.
func (h *Handle) reopenSnapshot(ctx context.Context) (*pb.OpenVolumeReply, error) {
	view, err := h.set.Session.Reopen(ctx, h.Snapshot.Id)
	if err != nil {
		return nil, err
	}
	if err = h.set.Session.Tokens.Hold(ctx, h.ID); err == nil {
		h.set.Session.Tokens.Release(h.ID)
	}
	return view, err
}

// startWriter starts the writer and the garbage collector.
func (h *Handle) startWriter(g takeover.Grant) {
	s := h.set
	cfg := writer.Config{Lease: g.Lease, View: g.View, LastSeq: g.Last, Map: h.Map, Class: h.Class, Limit: h.qos, Job: h.Reader.Job,
		Peers: s.peers, Shared: s.writing, Buffers: s.cfg.Buffers, Stats: &h.Stats, ReadBlocks: h.Reader.ReadBlocks,
		MemoryCap: s.cfg.MemoryCap, Budget: s.cfg.WriteBudget, Widening: s.cfg.Widening, MapHeaders: s.cfg.MapHeaders, CloseHeaders: s.cfg.CloseHeaders}
	if s.cfg.OnAction != nil {
		cfg.Observe = func(isMap bool, a *write.Action) { s.cfg.OnAction(g.Lease, isMap, a) }
	}
	h.Reader.Epoch, h.Reader.Fenced = g.Epoch, func(err error) { h.Writer.Lose(err) }
	h.Writer = writer.New(cfg)
	policy := s.cfg.GC
	if s.Session.Janitor { // it collects once, and closes the volume
		policy.Interval = 0
	}
	compactor := compact.New(compact.Config{Writer: h.Writer, Map: h.Map, Log: s.Log, MapCap: s.cfg.MapCap, ReadPage: h.readPage,
		Caller: fill.Caller{RT: s.Session.RT, Chunks: s.peers, Builder: s.peers.Builder, Tenant: h.Reader.Tenant, Epoch: g.Epoch}})
	h.GC = gc.Start(gc.Config{Policy: policy, RT: s.Session.RT, Log: s.Session.Log, Volume: h.ID, Geometry: h.Writer.Geometry(),
		Class: h.Class, Space: g.Lease, Compactor: compactor,
		Catalog: s.Log, Map: h.Map, Reader: &h.Reader, Writer: h.Writer, Buffers: s.cfg.Buffers, OthersReading: s.peers.OthersReading,
		RoundDone: func(r gc.Round) {
			h.Stats.Cleaned.Add(uint64(r.Emptied))
			if s.cfg.OnRound != nil {
				s.cfg.OnRound(r)
			}
		}})
	h.Reader.Reorderer = h.GC.Reorderer()
}

// stopWriter ends the tasks of the writer and the collector. Writes and flushes in flight get err.
func (h *Handle) stopWriter(err error) {
	h.Writer.Abort(err)
	h.GC.Stop(context.Background())
	h.Writer.Wait()
}

// Closed reports whether Close has been called.
func (h *Handle) Closed() bool { return h.closed.Load() }

// Close closes the handle. A writer flushes, seals its segments and releases the lease; if
// ctx ends first, it leaves the volume to be recovered. A second call waits for the first.
func (h *Handle) Close(ctx context.Context) error {
	if h.closed.Swap(true) {
		if err := h.set.Session.RT.Wait(ctx, h.done); err != nil {
			return errs.Wrap(err, "wait until %s is closed", h.Name)
		}
		return h.err
	}
	h.Reader.Close()
	if h.Snapshot != nil {
		h.set.Session.Unpin(ctx, h.Snapshot.Id)
	}
	if h.Writer != nil {
		h.err = errs.Wrap(h.closeWriter(ctx), "close %s", h.Name)
	}
	h.unload()
	close(h.done)
	return h.err
}

func (h *Handle) closeWriter(ctx context.Context) error {
	defer h.set.unregister(h)
	defer h.set.Session.BeginWait("close "+h.Name, "flushing its writes and sealing its segments")()
	_ = h.Writer.AwaitSubmitted(ctx) // the writes may need the collector for space; Close reports any error
	h.GC.Stop(ctx)
	err := h.Writer.Close(ctx)
	h.stopWriter(errs.New(errs.Closed, "", "the volume was closed"))
	if err != nil {
		h.Writer.Lease().Abandon(ctx)
	}
	return err
}

// abandon stops a writing handle at once, as a crash would.
func (h *Handle) abandon() {
	if h.closed.Swap(true) {
		_ = h.set.Session.RT.Wait(context.Background(), h.done) // the context never ends
		return
	}
	h.err = errs.New(errs.Closed, "write "+h.Name, "the volume was abandoned")
	h.Reader.Close()
	h.stopWriter(h.err)
	h.unload()
	close(h.done)
}
