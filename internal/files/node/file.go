package node

import (
	"context"
	"math"
	"syscall"
	"time"

	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/task"
)

// keepAll is changes.keep for a file that was not truncated. It is past the last block of any file.
const keepAll = math.MaxUint64

// file is an inode that the node has open. All its handles share it.
type file struct {
	fs    *FS
	inode files.Inode
	// busy serializes the writes and commits, and guards the buffer.
	busy *task.Semaphore
	buffer
	// landed gets a signal when the last write in flight has ended.
	landed chan struct{}

	// The rest is guarded by fs.mu. A change of a locked file also needs busy.

	refs    int // the handles, and the calls that are about to make one
	writers int // the handles that can write

	// attr and extents include the node's own changes, except that attr.Version is that of the last commit.
	attr      Attr
	extents   extents
	committed commit // what a failure returns to
	// generation changes with the content, and no other file of the FS ever has the same. It is 0 until the first load.
	generation uint64
	stale      bool        // the extents are missing or old, so the next read must fetch them
	newest     files.Clock // the highest version that the node has heard of

	locked  bool                 // the node has the file's lock, and lists it in its heartbeats
	owned   files.Clock          // the version that the file had when the node last held the lock
	stage   filespb.Commit_Stage // of the last commit since the node took the lock
	removed bool                 // it has no name, so nothing can be committed, and no lock is needed

	changes
	dropped     extents // were written since the last commit and then replaced; their writes may be in flight
	flying      int     // counts the writes in flight
	maintaining bool    // a task is committing it in the background

	failures
}

// commit is a file as of its last commit. The file shares its extents until it changes them.
type commit struct {
	extents      extents
	size, blocks uint64
	forked       bool // the file has a copy of the extents
}

// changes describes what has happened to a file since its last commit.
type changes struct {
	changed bool      // the content or the size has changed
	since   time.Time // of the first change, or of the last commit in the background
	touched bool      // attr.Mtime is newer than the name server's
	keep    uint64    // the lowest block at which the file was truncated, or keepAll
	growth  int64     // its part of FS.growth
	spills  int       // counts the writes that were started
	wrote   []*volume // the volumes that have its dirty extents; the file counts as a user of each
}

// hold returns the file of an inode, with one more reference. The caller holds mu.
func (fs *FS) hold(inode files.Inode) *file {
	f := fs.files[inode]
	if f == nil {
		f = &file{
			fs:      fs,
			inode:   inode,
			busy:    task.NewSemaphore(fs.cfg.RT, 1),
			landed:  make(chan struct{}, 1),
			stale:   true,
			changes: changes{keep: keepAll},
		}
		fs.files[inode] = f
	}
	f.refs++
	return f
}

// drop undoes hold. The caller holds mu.
func (f *file) drop() {
	f.refs--
	if f.refs > 0 {
		return
	}
	delete(f.fs.files, f.inode)
	if f.removed { // No commit will claim its blocks. Its last writer has waited for their writes.
		f.revert()
	}
}

// unhold is drop for a caller that does not hold mu.
func (f *file) unhold() {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	f.drop()
}

func (f *file) size() uint64 {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	return f.attr.Size
}

// renew marks a change of the content. The caller holds mu.
func (f *file) renew() {
	f.fs.generations++
	f.generation = f.fs.generations
}

// loaded reports whether the file has ever had its extents. The caller holds mu.
func (f *file) loaded() bool { return f.generation != 0 }

// markCommitted makes the file's present state the one that a failure returns to. The caller holds mu.
func (f *file) markCommitted() {
	f.committed = commit{extents: f.extents, size: f.attr.Size, blocks: f.attr.Blocks}
}

// load takes the extents in a reply, unless the file has newer ones. The caller holds mu.
func (f *file) load(reply *filespb.Reply) {
	reported := attrOf(reply.Attr)
	if f.changed || reported.Version < f.attr.Version {
		return
	}
	if f.stale || reported.Version > f.attr.Version {
		f.fs.learn(reply.Positions)
		f.extents = make(extents, len(reply.Extents))
		for i, e := range reply.Extents {
			f.extents[i] = extentOf(e)
		}
		f.renew()
	}
	f.attr = reported
	f.stale = f.attr.Version < f.newest
	f.markCommitted()
}

// heardOf records that a version of the file exists. No later read returns an older one, unless the file is
// removed before the node has fetched it. The caller holds mu.
func (f *file) heardOf(version files.Clock) {
	if version > f.attr.Version && !f.locked { // With the lock, it can only be the node's own commit.
		f.newest = max(f.newest, version)
		f.stale = true
	}
}

// fetch loads the committed extents. A file that has been removed keeps what it has.
func (f *file) fetch(ctx context.Context) error {
	_, err := f.fs.callUntilComplete(ctx, openRequest(f.inode), f.load)
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if err == syscall.ESTALE && f.loaded() {
		f.stale = false
		return nil
	}
	return err
}
