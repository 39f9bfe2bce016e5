package node

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/files/journal"
	"strake/internal/files/names"
	"strake/internal/layout"
	"strake/internal/task"
)

// Config configures Open. All fields but the flags are required.
type Config struct {
	RT    task.Runtime
	Log   *slog.Logger
	Cell  files.Cell
	Name  layout.VolumeName // with a snapshot, the FS is read-only
	Owner string            // names the node in messages
	// Frozen reads the file system as it is now, like a snapshot. Until Close, no garbage is freed.
	Frozen bool
	// Restoring opens it even if the restore of an archive has yet to finish.
	Restoring bool
	// Salvage reads what is left of a damaged index, like a snapshot. It needs no name server, and changes nothing.
	Salvage bool
	// NoWait makes reads of data give up at once on servers that are down.
	NoWait bool
}

// FS is an open file system. It is safe for concurrent use.
type FS struct {
	cfg      Config
	id       uint64
	cache    bool
	snapshot *names.View  // nil for a live file system
	pinned   files.Volume // the snapshot's handle, which keeps its data
	salvaged *salvaged    // nil without Config.Salvage

	ctx   context.Context // ends with Close
	stop  context.CancelFunc
	tasks task.Scope
	wake  chan struct{} // asks for an early heartbeat

	connecting, slots, granting, flights, following *task.Semaphore

	mu       sync.Mutex // guards all below
	server   *filespb.NameServer
	session  uint64 // 0: none
	gone     error  // the file system was removed
	numbered uint64 // the last number of a request
	free     []uint32
	clock    uint64         // the highest in any reply
	marks    map[uint64]int // the calls in flight, by the clock at their start
	usage    Usage
	growth   int64 // blocks by which files have grown since their commits
	files    map[uint64]*file
	recent   map[uint64]lookedUp
	// committed holds the results of the node's own commits, for as long as a call that began before one is in flight.
	// The reply to such a call may be older than the commit, and arrive after the file is closed.
	committed   map[uint64]Attr
	directories directories
	volumes
	bigBuffers int // that files hold
	evicted    time.Time
}

// Usage describes the space of a file system.
type Usage struct{ Blocks, Used, Names uint64 }

func usageOf(r *filespb.Reply) Usage { return Usage{r.Size, r.Used, r.Names} }

// Open opens a file system or its snapshot. Errors: NotFound, Busy, Version, and those of ctx.
func Open(ctx context.Context, cfg Config) (_ *FS, err error) {
	info, err := cfg.Cell.Meta().GetFileSystem(ctx, &filespb.GetFileSystemRequest{Tenant: cfg.Name.Tenant, Volume: cfg.Name.Volume})
	if err != nil {
		return nil, errs.Wrap(err, "open file system %s", cfg.Name)
	}
	if info.Restoring && !cfg.Restoring {
		return nil, errs.New(errs.Busy, "open file system "+cfg.Name.String(), "its restore has not finished").
			WithHint("wait for `strake archive restore`, or run it again if it was interrupted")
	}
	semaphore := func(n int) *task.Semaphore { return task.NewSemaphore(cfg.RT, n) }
	fs := &FS{cfg: cfg, id: info.Id, cache: info.Cache, server: info.Server, tasks: task.Scope{RT: cfg.RT}, wake: make(chan struct{}, 1),
		connecting: semaphore(1), slots: semaphore(files.Slots), granting: semaphore(1), flights: semaphore(maxFlights), following: semaphore(maxOpening),
		marks: map[uint64]int{}, files: map[uint64]*file{}, recent: map[uint64]lookedUp{},
		committed: map[uint64]Attr{}, volumes: newVolumes()}
	fs.cfg.Name.Tenant = info.Tenant
	for slot := range uint32(files.Slots) {
		fs.free = append(fs.free, slot)
	}
	fs.ctx, fs.stop = context.WithCancel(context.Background())
	switch {
	case cfg.Salvage:
		err = fs.salvageIndex(ctx, info)
	case cfg.Name.Snapshot == "":
		if _, err = fs.connect(ctx); err == nil {
			fs.tasks.Go(fs.heartbeats)
		}
	}
	if err == nil && !cfg.Salvage && (cfg.Name.Snapshot != "" || cfg.Frozen) {
		err = fs.explainLoad(fs.loadIndex(ctx, info))
	}
	if err != nil {
		return nil, errs.Wrap(errors.Join(err, fs.Close(ctx)), "open file system %s", cfg.Name)
	}
	fs.tasks.Go(fs.maintain)
	return fs, nil
}

// loadIndex reads the index into the node's own memory.
func (fs *FS) loadIndex(ctx context.Context, info *filespb.FileSystem) (err error) {
	name := info.Tenant + "/" + info.Name
	if fs.cfg.Name.Snapshot != "" {
		name += "@" + fs.cfg.Name.Snapshot
	} else {
		fs.mark() // for good
	}
	if fs.pinned, err = fs.cfg.Cell.Open(ctx, name, files.OpenOptions{}); err != nil {
		return err
	}
	tree, err := journal.Read(ctx, fs.pinned)
	if err == nil {
		fs.snapshot = names.NewView(tree, names.Settings{Bytes: info.SizeBytes, Cache: info.Cache})
	}
	return err
}

// ID returns that of the index volume.
func (fs *FS) ID() uint64 { return fs.id }

// Removed reports whether the FS has learned that the file system is gone.
func (fs *FS) Removed() (gone bool) {
	fs.locked(func() { gone = fs.gone != nil })
	return gone
}

// Cache reports whether the file system is a cache.
func (fs *FS) Cache() bool { return fs.cache }

// ReadOnly reports whether the FS is a snapshot.
func (fs *FS) ReadOnly() bool { return fs.snapshot != nil }

// Close commits the files that are still open, releases the node's volumes and ends its session. If ctx
// ends first, those expire. No other call may be in progress or follow.
func (fs *FS) Close(ctx context.Context) (err error) {
	for _, f := range fs.openFiles() {
		if !fs.cache { // where an open file is not complete
			err = errors.Join(err, f.commitAndWait(ctx, filespb.Commit_WRITING))
		}
	}
	fs.stop()
	fs.tasks.Close()
	fs.closeVolumes(ctx)
	if fs.pinned != nil {
		_ = fs.pinned.Close(ctx) // it was only read
	}
	if fs.salvaged != nil {
		_ = fs.salvaged.index.Close(ctx) // it was only read
	}
	if fs.session != 0 && fs.gone == nil {
		ctx, cancel := fs.cfg.RT.WithTimeout(ctx, 2*attemptTimeout)
		defer cancel()
		_, _, _ = fs.send(ctx, &filespb.Request{Session: fs.session, Op: &filespb.Request_CloseSession{CloseSession: &filespb.CloseNodeSession{}}}) // or else it expires
	}
	return err
}

func (fs *FS) openFiles() (list []*file) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return sortedValues(fs.files)
}

func sortedValues[T any](m map[uint64]T) []T {
	list := make([]T, 0, len(m))
	for _, key := range slices.Sorted(maps.Keys(m)) {
		list = append(list, m[key])
	}
	return list
}

// locked runs f under mu.
func (fs *FS) locked(f func()) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	f()
}
