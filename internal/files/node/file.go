package node

import (
	"context"
	"errors"
	"math"
	"syscall"
	"time"

	"strake/internal/errs"
	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/task"
)

const (
	// readTries bounds the attempts of a read whose file changes meanwhile.
	readTries = 4
	// piecesAtOnce bounds the extents that one read has in flight.
	piecesAtOnce = 16
	keepAll      = math.MaxUint64
)

// file is an inode that the node has open.
type file struct {
	fs    *FS
	inode uint64
	busy  *task.Semaphore
	buffer

	// The rest is guarded by fs.mu. A change of a locked file also needs busy.
	refs, writers int
	attr          Attr // Version is that of the extents that are not dirty
	extents       extents
	committed     commit // what a failure returns to
	generation    uint64 // changes with the content, and is unique in the FS
	stale         bool   // the extents are missing or old
	newest        uint64 // the highest version that the node has heard of
	locked        bool
	owned         uint64 // the version that it had when the node last held the lock
	removed       bool   // it has no name, so nothing can be committed

	changed     bool // since the last commit
	since       time.Time
	touched     bool   // attr.Mtime is newer than the name server's
	keep        uint64 // the block at which it was truncated, or keepAll
	growth      int64  // its part of fs.growth
	spills      int
	wrote       []*volume // that have its dirty extents; each counts as a user
	dropped     extents   // dirty, and no longer mapped
	flying      int       // writes
	landed      chan struct{}
	maintaining bool
	stage       filespb.Commit_Stage // that of the last commit since the node took the lock

	failure  error // has not been handled yet
	failures int   // that have been
	lastErr  error
	// failedWriters counts the writers that were open at the last failure, and are not closed yet.
	failedWriters int
}

// commit is a file as of its last commit. The file shares its extents until it changes them.
type commit struct {
	extents      extents
	size, blocks uint64
	forked       bool // the file has a copy of the extents
}

func (f *file) markCommitted() {
	f.committed = commit{extents: f.extents, size: f.attr.Size, blocks: f.attr.Blocks}
}

// hold returns the file of an inode, with one more reference. The caller holds mu.
func (fs *FS) hold(inode uint64) *file {
	f := fs.files[inode]
	if f == nil {
		f = &file{fs: fs, inode: inode, busy: task.NewSemaphore(fs.cfg.RT, 1), stale: true, keep: keepAll, landed: make(chan struct{}, 1)}
		fs.files[inode] = f
	}
	f.refs++
	return f
}

// drop undoes hold. The caller holds mu.
func (f *file) drop() {
	if f.refs--; f.refs == 0 {
		if delete(f.fs.files, f.inode); f.removed { // no commit will claim its blocks, and its last writer has waited for them
			f.forget()
		}
	}
}

// renew marks a change of the content. The caller holds mu.
func (f *file) renew() {
	f.fs.numbered++
	f.generation = f.fs.numbered
}

// load takes the extents in a reply, unless the file has newer ones. The caller holds mu.
func (f *file) load(reply *filespb.Reply) {
	if f.changed || reply.Attr.Version < f.attr.Version {
		return
	}
	if f.stale || reply.Attr.Version > f.attr.Version {
		f.fs.learn(reply.Positions)
		f.extents = make(extents, len(reply.Extents))
		for i, e := range reply.Extents {
			f.extents[i] = extent{block: e.Block, count: e.Count, volume: e.Volume, address: e.Address}
		}
		f.renew()
	}
	f.attr = attrOf(reply.Attr)
	f.stale = f.attr.Version < f.newest
	f.markCommitted()
}

// heardOf records that a version of the file exists. No later read returns an older one, unless the file is
// removed before the node has fetched it. The caller holds mu.
func (f *file) heardOf(version uint64) {
	if version > f.attr.Version && !f.locked { // with the lock, it can only be the node's own commit
		f.newest, f.stale = max(f.newest, version), true
	}
}

// loaded reports whether the file has ever had its extents. The caller holds mu.
func (f *file) loaded() bool { return f.generation != 0 }

// fetch loads the committed extents. A file that has been removed keeps what it has.
func (f *file) fetch(ctx context.Context) error {
	_, err := f.fs.callUntilComplete(ctx, &filespb.Request{Op: &filespb.Request_Open{Open: &filespb.Open{Inode: f.inode}}}, f.load)
	f.fs.locked(func() {
		if err == syscall.ESTALE && f.loaded() {
			f.stale, err = false, nil
		}
	})
	return err
}

// read returns len(p) bytes, or fewer at the end of the file.
func (f *file) read(ctx context.Context, p []byte, off uint64) (n int, err error) {
	for try := 1; ; try++ {
		f.fs.mu.Lock()
		stale, written := f.stale, f.writers > 0
		f.fs.mu.Unlock()
		if stale { // one fetch is enough: a version that appears after it is newer than this read
			if err := f.fetch(ctx); err != nil {
				return 0, err
			}
		}
		var generation uint64
		f.fs.locked(func() { generation = f.generation })
		if written {
			n, err = f.readWritten(ctx, p, off)
		} else {
			n, err = f.readMapped(ctx, p, off)
		}
		if !errors.Is(err, files.ErrHole) {
			return n, err
		}
		if try >= readTries {
			return 0, f.missing(ctx)
		}
		f.fs.locked(func() { f.stale = f.stale || f.generation == generation && !f.changed })
	}
}

// missing returns the error for blocks that are not stored. Only a version that was dropped can have been freed.
func (f *file) missing(ctx context.Context) error {
	var current bool
	_, _ = f.fs.call(ctx, getAttr(f.inode), func(reply *filespb.Reply) { current = reply.Attr.Version == f.attr.Version && !f.changed })
	if !current {
		return syscall.ESTALE
	}
	return errs.New(errs.Corrupt, "", "inode %d has blocks that are not stored", f.inode).WithHint("run `strake fs check %s`", f.fs.cfg.Name)
}

// readWritten reads a file that is open for writing.
func (f *file) readWritten(ctx context.Context, p []byte, off uint64) (int, error) {
	if err := f.busy.Acquire(ctx); err != nil {
		return 0, err
	}
	defer f.busy.Release()
	if off < f.start+files.Blocks(uint64(len(f.data)))*files.BlockSize && f.start < off+uint64(len(p)) {
		if err := f.spill(ctx); err != nil {
			return 0, err
		}
	}
	if err := f.settle(ctx); err != nil {
		return 0, err
	}
	return f.readMapped(ctx, p, off)
}

// readMapped reads the extents, and zeros between them. It knows nothing of the buffer, nor of writes in flight.
func (f *file) readMapped(ctx context.Context, p []byte, off uint64) (int, error) {
	var parts extents
	f.fs.locked(func() {
		p = p[:min(uint64(len(p)), f.attr.Size-min(f.attr.Size, off))]
		parts = f.extents.within(off/files.BlockSize, files.Blocks(off+uint64(len(p))))
	})
	if len(p) == 0 {
		return 0, nil
	}
	bounds := func(e extent) (from, to uint64) {
		return max(e.block*files.BlockSize, off) - off, min(e.end()*files.BlockSize-off, uint64(len(p)))
	}
	var done uint64
	for _, e := range parts {
		from, to := bounds(e)
		clear(p[done:from])
		done = to
	}
	clear(p[done:])
	err := forEach(ctx, f.fs.cfg.RT, len(parts), func(ctx context.Context, i int) error {
		e := parts[i]
		from, to := bounds(e)
		return f.fs.readVolume(ctx, e.volume, p[from:to], int64(e.address*files.BlockSize+off+from-e.block*files.BlockSize))
	})
	if err != nil {
		return 0, errs.Wrap(err, "read inode %d", f.inode)
	}
	return len(p), nil
}

// forEach calls f for 0 to n-1, some at a time, and returns the first error.
func forEach(ctx context.Context, rt task.Runtime, n int, f func(ctx context.Context, i int) error) error {
	if n == 1 {
		return f(ctx, 0)
	}
	group, ctx := task.WithGroup(ctx, rt)
	for first := range min(n, piecesAtOnce) {
		group.Go(func() (err error) {
			for i := first; i < n && err == nil; i += piecesAtOnce {
				err = f(ctx, i)
			}
			return err
		})
	}
	return group.Wait()
}
