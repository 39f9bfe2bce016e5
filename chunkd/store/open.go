package store

import (
	"errors"
	"io/fs"
	"log/slog"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/applog"
	"strake/chunkd/store/internal/crccache"
	"strake/chunkd/store/internal/datafile"
	"strake/chunkd/store/internal/device"
	"strake/chunkd/store/internal/index"
	"strake/chunkd/store/internal/shardread"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/bufpool"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs"
)

// LeastBytes is the size of the smallest device that default options fit on: the
// log, the reserve, the index and some shards.
const LeastBytes = 80 << 20

// BufferBytes is the memory that a store with default options takes besides its caches: small
// units in the log or waiting for it, and the index's memtables.
const BufferBytes = defaultLogBytes*3/2 + index.MemTablesBytes

const (
	defaultLogBytes    = 32 << 20
	minLogBytes        = applog.FileCount * 32 << 10
	defaultSmallAppend = 64 << 10
	defaultCacheBytes  = 8 << 20
)

func (o Options) withDefaults() Options {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Queue == nil {
		o.Queue = device.Unqueued{}
	}
	if o.LogBytes == 0 {
		o.LogBytes = defaultLogBytes
	}
	o.LogBytes = max(o.LogBytes, minLogBytes)
	if o.SmallAppend == 0 {
		o.SmallAppend = defaultSmallAppend
	}
	if o.HeaderCacheBytes == 0 {
		o.HeaderCacheBytes = defaultCacheBytes
	}
	if o.IndexCacheBytes == 0 {
		o.IndexCacheBytes = defaultCacheBytes
	}
	return o
}

// Open opens a device. It takes the lock, checks the superblock against the non-zero fields of
// want, loads the index, replays the log, and durably raises the incarnation.
//
// Errors: WrongCell (the superblock does not match), NotFound (not formatted), Busy (open in
// another process), Corrupt (the index is missing, is another device's, or was rolled back). After
// Corrupt the device cannot be trusted to know what it stored, and must be replaced.
func Open(fsys vfs.FS, want format.Superblock, opts Options) (*Store, error) {
	s, err := newStore(fsys, want, opts.withDefaults())
	if err != nil {
		return nil, device.Wrap(err, "open device")
	}
	if err := s.start(); err != nil {
		s.abandon()
		return nil, device.Wrap(err, "open device")
	}
	return s, nil
}

// newStore checks and locks the device without modifying it.
func newStore(fsys vfs.FS, want format.Superblock, opts Options) (*Store, error) {
	sb, err := Inspect(fsys)
	if err != nil {
		return nil, err
	}
	if err := device.MatchSuperblock(sb, want); err != nil {
		return nil, err
	}
	lock, err := fsys.Lock(device.LockFile)
	if err != nil {
		return nil, err
	}
	dev := device.New()
	dev.Disk = fsys
	dev.FlushEarly = opts.FlushEarly
	s := &Store{
		opts: opts, logger: opts.Logger.With("device", sb.UUID.String()), dev: dev, lock: lock,
		data:  dev.Guard(fsys, device.DataTraffic, nil),
		table: shardtable.New(opts.Cache.Versions()), runBufs: new(bufpool.List[[]byte]),
		wake: make(chan struct{}, 1), stop: make(chan struct{}),
	}
	_, dataFiles := divideFiles(opts.OpenFiles)
	s.ballast = device.NewBallast(s.data, s.logger, sb.UUID, opts.ReserveBytes)
	s.files = datafile.NewCache(s.ballast.DataFiles(), dataFiles)
	s.reader = &shardread.Reader{Device: dev, Table: s.table, Files: s.files, Checksums: crccache.New(opts.HeaderCacheBytes), Cache: opts.Cache}
	dev.CloseIdle = s.files.CloseIdle
	s.log = applog.New(dev.Guard(fsys, device.LogTraffic, nil), dev, opts.Queue, sb.LogKey, s.wakeMover)
	s.deleted = newReclaimQueue(s.data, s.logger, s.pacesDeletion)
	if sb, err = Inspect(fsys); err != nil { // reread, now that the lock is held
		s.abandon()
		return nil, err
	}
	s.super.Store(&sb)
	return s, nil
}

// abandon releases a device whose opening failed.
func (s *Store) abandon() {
	if s.index != nil {
		_ = s.index.Close()
	}
	s.dev.Close()
	s.files.Close()
	s.log.Close()
	_ = s.lock.Close()
}

func (s *Store) start() error {
	sb := s.Superblock()
	fresh := sb.Incarnation == 0
	if fresh {
		if err := s.makeDirs(); err != nil {
			return err
		}
	}
	if err := s.ballast.Prepare(); err != nil {
		return err
	}
	var err error
	g := s.dev.Guard(s.data.Below, device.IndexTraffic, device.IndexQueue(s.data.Below, s.opts.Queue))
	if err := index.CheckLogs(g); err != nil {
		return err
	}
	tables, _ := divideFiles(s.opts.OpenFiles)
	if s.index, err = index.Open(g, s.dev, &index.Config{Engine: s.opts.Engine, Logger: s.opts.Logger, OpenFiles: tables, CacheBytes: s.opts.IndexCacheBytes}, fresh); err != nil {
		if errors.Is(err, fs.ErrNotExist) || errs.KindOf(err) == errs.Internal {
			err = errs.As(err, errs.Corrupt, "open index")
		}
		return err
	}
	s.reader.Index = s.index
	mark, err := s.loadMark(&sb, fresh)
	if err != nil {
		return err
	}
	if err := s.load(); err != nil {
		return err
	}
	if err := s.recover(mark, max(mark.Incarnation, sb.Incarnation, s.opts.Registered)+1); err != nil {
		return err
	}
	if err := s.sweep(); err != nil {
		return err
	}
	if err := s.moveFull(); err != nil && errs.KindOf(device.Wrap(err, "")) != errs.NoSpace {
		return err
	}
	s.done.Add(1)
	go s.mover()
	s.done.Go(func() { s.deleted.Run(s.stop) })
	return nil
}

func (s *Store) makeDirs() error {
	for _, dir := range [...]string{device.ShardDir, device.LogDir, device.IndexDir} {
		if err := s.data.MkdirAll(dir); err != nil {
			return err
		}
	}
	return s.data.SyncDir(".")
}

// loadMark reads the index's checkpoints of the log (format.Mark), and checks that the index is this
// device's and is current. Open writes a new incarnation to the index before the superblock, so an index
// that is behind must be stale (I9 in doc.go).
func (s *Store) loadMark(sb *format.Superblock, fresh bool) (format.Mark, error) {
	var m format.Mark
	for _, move := range [...]bool{true, false} {
		v, ok, err := s.index.Get(format.AppendMarkKey(nil, move))
		if err != nil {
			return m, err
		}
		if !ok {
			continue
		}
		one, err := format.DecodeMark(v)
		if err != nil {
			return m, err
		}
		if one.UUID != sb.UUID {
			return m, errs.New(errs.Corrupt, "", "the index belongs to device %v", one.UUID)
		}
		m.Incarnation, m.Durable = max(m.Incarnation, one.Incarnation), max(m.Durable, one.Durable)
		if move {
			m.Freed = one.Freed
		}
	}
	if m.Incarnation < sb.Incarnation {
		return m, errs.New(errs.Corrupt, "", "the index is of incarnation %d, the superblock of %d: the index is lost or went back in time",
			m.Incarnation, sb.Incarnation)
	}
	return m, nil
}

// recover replays the log and records the new incarnation: first in the index, together with the
// results of the replay, and then in the superblock.
func (s *Store) recover(mark format.Mark, inc layout.Incarnation) error {
	b := s.index.NewBatch()
	if err := s.replay(mark, b); err != nil {
		return err
	}
	if err := s.commitMark(b, true, inc); err != nil {
		return err
	}
	sb := s.Superblock()
	sb.Incarnation = inc
	if err := device.WriteSuperblock(s.data, sb); err != nil {
		return err
	}
	sb.Write++
	s.super.Store(&sb)
	return nil
}
