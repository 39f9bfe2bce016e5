package node

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"strake/files"
	"strake/files/coherence"
	"strake/files/node/blockio"
	"strake/files/node/connection"
	"strake/files/node/openfile"
	"strake/files/node/tasks"
	"strake/files/node/volumes"
	"strake/files/node/writebuf"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/membudget"
	"strake/internal/task"
	"strake/proto/filespb"
)

// Config configures Open. RT, Log, Cell, Name and Owner are required. The other fields are optional.
type Config struct {
	RT    task.Runtime
	Log   *slog.Logger
	Cell  files.Cell
	Name  layout.VolumeName // with a snapshot, the FS is read-only
	Owner string            // names the node in messages
	// Frozen reads the file system as it is now, like a snapshot. Until Close, no garbage is freed.
	Frozen bool
	// IndexProgress, if not nil, gets the size of each read while Open loads an index.
	IndexProgress func(bytes int64)
	// Restoring opens the file system even if its restore from an archive has not finished, or if it is a
	// standby's replica.
	Restoring bool
	// Salvage reads what is left of a damaged index, like a snapshot. It needs no name server, and changes nothing.
	Salvage bool
	// NoWait makes reads of data fail immediately instead of waiting for servers that are down.
	NoWait bool
	// Cache is asked first for the data of files that the node does not write.
	Cache Cache
	// MaxOpen replaces files.MaxOpen in tests, unless it is 0.
	MaxOpen int
	// PageSize is the page size of the kernel that caches the files. 0 means this machine's page size.
	PageSize int
	// Lacks has the features that the caller cannot honor. The name server keeps them and the node apart.
	Lacks files.Features
	// Predecessor, if not nil, is the process whose live file system the node continues.
	Predecessor *Predecessor
	// RecordSession gets each session of the node, so that the next process can end it after a crash.
	RecordSession func(files.Session)
	// SaveLog stores a file's redo log for the process that takes over after a crash, or removes the log if
	// it is empty. It may keep the slice. log[:saved] is unchanged since the last call.
	SaveLog func(inode files.Inode, log []byte, saved int)
	// SaveLocks does the same for a file's advisory locks, which are nil if it has none. It must not block.
	SaveLocks func(inode files.Inode, l *SavedLocks)
	// Without is a rule that a simulation disables, to show that it detects the resulting errors.
	Without coherence.Rule
}

// FS is an open file system. It is safe for concurrent use.
type FS struct {
	Files

	cfg      Config
	id       uint64      // of the index volume
	cache    bool        // the file system itself is a cache, which evicts files; this is unrelated to Config.Cache
	snapshot *localIndex // the index in the node's own memory; nil for a live file system
	resumed  []*Handle   // the handles of a predecessor that was suspended

	mu      sync.Mutex // shared with conn, blocks and open
	tasks   *tasks.Group
	conn    *connection.Conn
	volumes *volumes.Pool
	blocks  *blockio.IO
	flights *writebuf.Window
	open    *openfile.Table

	wake            chan struct{} // asks for an early heartbeat
	explainedFormat atomic.Bool   // the warning about features that the format lacks has been logged
	refusedACLAt    time.Time     // when a refused ACL was last logged; guarded by mu
}

// Open opens a file system or its snapshot. The name of a standby's replica stands for its newest step.
// Errors: NotFound, Busy, Version, and those of ctx.
func Open(ctx context.Context, cfg Config) (*FS, error) {
	info, err := cfg.Cell.Meta().GetFileSystem(ctx, &filespb.GetFileSystemRequest{Tenant: cfg.Name.Tenant, Volume: cfg.Name.Volume})
	if err != nil {
		return nil, errs.Wrap(err, "open file system %s", cfg.Name)
	}
	switch {
	case cfg.Restoring:
	case info.Standby && info.StandbyStep == "":
		return nil, errs.New(errs.Busy, "open file system "+cfg.Name.String(), "it is a standby's replica, and its first step has not arrived").
			WithHint("`strake standby ls` shows its state")
	case info.Standby:
		cfg.Name.Snapshot = cmp.Or(cfg.Name.Snapshot, info.StandbyStep)
	case info.Restoring:
		return nil, errs.New(errs.Busy, "open file system "+cfg.Name.String(), "its restore has not finished").
			WithHint("wait for `strake archive restore`, or run it again if it was interrupted")
	}
	fs := newFS(cfg, info)
	if err := fs.start(ctx, info); err != nil {
		return nil, errs.Wrap(errors.Join(err, fs.Close(ctx)), "open file system %s", cfg.Name)
	}
	fs.tasks.Go(fs.maintain)
	return fs, nil
}

func newFS(cfg Config, info *filespb.FileSystem) *FS {
	cfg.Name.Tenant = info.Tenant
	fs := &FS{
		cfg:     cfg,
		id:      info.Id,
		cache:   info.Cache,
		tasks:   tasks.New(cfg.RT),
		flights: writebuf.NewWindow(cfg.RT, membudget.Process()),
		wake:    make(chan struct{}, 1),
	}
	fs.conn = connection.New(connection.Config{
		RT: cfg.RT, Log: cfg.Log, Cell: cfg.Cell, Name: cfg.Name, Owner: cfg.Owner, RecordSession: cfg.RecordSession, Without: cfg.Without,
		Features: files.AllFeatures &^ cfg.Lacks,
		Lost:     fs.loseSession, MayChange: func(ctx context.Context) error { return fs.open.CheckProgram(ctx) },
		Lapsed:    func() []*filespb.LockedFile { return fs.open.Lapsed() },
		Reclaimed: func(kept []*filespb.LockedFile) { fs.open.Reclaimed(kept) },
	}, &fs.mu, info)
	fs.volumes = volumes.New(volumes.Config{
		RT: cfg.RT, Tasks: &fs.tasks.Scope, Cell: cfg.Cell, Tenant: info.Tenant, ID: info.Id, NoWait: cfg.Salvage || cfg.NoWait, Call: fs.conn.Call,
	})
	fs.blocks = blockio.New(blockio.Config{Tasks: fs.tasks, Conn: fs.conn, Volumes: fs.volumes, Cache: cfg.Cache, Evicts: info.Cache}, &fs.mu)
	fs.open = openfile.New(openfile.Config{
		RT: cfg.RT, Log: cfg.Log, Name: cfg.Name, IsCache: info.Cache, PageSize: cmp.Or(cfg.PageSize, os.Getpagesize()),
		MaxOpen: cfg.MaxOpen, SaveLog: cfg.SaveLog, SaveLocks: cfg.SaveLocks,
		Tasks: fs.tasks, Conn: fs.conn, Volumes: fs.volumes, Blocks: fs.blocks, Flights: fs.flights, Wake: fs.wake,
	}, &fs.mu)
	fs.Files = fs.open
	return fs
}

// start opens a session with the name server, loads the index, or both, as the configuration asks.
func (fs *FS) start(ctx context.Context, info *filespb.FileSystem) error {
	if fs.cfg.Salvage {
		return fs.salvageIndex(ctx, info)
	}
	if fs.cfg.Name.Snapshot != "" {
		return fs.loadIndex(ctx, info)
	}
	if err := fs.openFirstSession(ctx); err != nil {
		return err
	}
	fs.tasks.Go(fs.heartbeats)
	if !fs.cfg.Frozen {
		if !fs.open.Adopting() {
			fs.tasks.Go(fs.watch)
		}
		return nil
	}
	fs.conn.Mark() // The mark is never removed, so no garbage from now on is freed while the session lasts.
	return fs.loadIndex(ctx, info)
}

func (fs *FS) openFirstSession(ctx context.Context) error {
	if before := fs.cfg.Predecessor; before != nil {
		return fs.continueSession(ctx, before)
	}
	return fs.conn.Begin(ctx)
}

// ID returns the ID of the index volume.
func (fs *FS) ID() uint64 { return fs.id }

// Name returns the name under which the FS was opened, with its tenant.
func (fs *FS) Name() layout.VolumeName { return fs.cfg.Name }

// Removed reports whether the FS has learned that the file system is gone.
func (fs *FS) Removed() bool {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return fs.conn.Gone()
}

// Cache reports whether the file system is a cache.
func (fs *FS) Cache() bool { return fs.cache }

// ReadOnly reports whether the FS is a snapshot.
func (fs *FS) ReadOnly() bool { return fs.snapshot != nil }

// Close commits the files that are still open, releases the node's volumes and ends its session. If ctx
// ends first, the session and the volumes' leases expire instead. No other call may be in progress or follow.
func (fs *FS) Close(ctx context.Context) error {
	err := fs.open.CommitForClose(ctx)
	fs.tasks.Close()
	fs.flights.Close()
	fs.volumes.Close(ctx)
	if fs.snapshot != nil {
		fs.snapshot.Close(ctx)
	}
	fs.conn.Close(ctx)
	return err
}
