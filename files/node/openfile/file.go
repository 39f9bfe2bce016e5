package openfile

import (
	"context"
	"slices"
	"syscall"
	"time"

	"strake/files"
	"strake/files/node/advisory"
	"strake/files/node/attrs"
	"strake/files/node/blockmap"
	"strake/files/node/connection"
	"strake/files/node/volumes"
	"strake/files/node/writebuf"
	"strake/internal/task"
	"strake/proto/filespb"
)

// keepAll is changes.truncatedAt for a file that was not truncated. It is past the last block of any file.
const keepAll = blockmap.PastEnd

// manyExtents is the number of extents from which a node fetches only a file's changes, instead of all its
// extents.
const manyExtents = 16

// file is an inode that the node has open. All its handles share it. state.go names its states.
type file struct {
	table *Table
	inode files.Inode
	// busy serializes the writes and commits, and guards buffer and counted.
	busy   *task.Semaphore
	buffer writebuf.Buffer
	// counted is the block of the file before which attr.Blocks includes the buffer's blocks.
	counted uint64
	// drained gets a signal when the last write in flight has ended.
	drained chan struct{}

	// The rest is guarded by Table.mu. A change of a locked file also needs busy.

	refs    int // the handles, and the calls that are about to make one
	writers int // the handles that can write
	// name is the name by which the file was last opened, for the log. It may be empty.
	name string
	// nameless says that the name server has reported the file's removal.
	nameless bool

	// attr and extents include the node's own changes, except that attr.Version is that of the last commit.
	attr      attrs.Attr
	extents   blockmap.Map
	committed commit // the state to roll back to after a failure
	// generation changes with the content, and no other file of the node ever has the same value. It is 0
	// until the first load.
	generation uint64
	stale      bool        // the extents are missing or old, so the next read must fetch them
	newest     files.Clock // the highest version known to the node
	reloads    uint64      // counts the versions of other nodes that have replaced the extents
	needsAll   bool        // an incremental update gave the wrong block count, so the next call asks for all extents

	writeAccess writeAccess
	owned       files.Clock          // the version that the file had when the node last held the lock
	stage       filespb.Commit_Stage // of the last commit since the node took the lock

	changes
	// dropped holds the uncommitted extents that a later write or a truncation has replaced. Their own writes may still be in flight.
	dropped     blockmap.Map
	inFlight    int  // counts the writes in flight
	changing    bool // a change has acquired the write lock, and has not returned
	maintaining bool // a task is committing it in the background

	failures
	logged
	handover
	pages cachedPages
	locks *advisory.Locks[*Handle] // nil while the file's advisory locks are not used
}

// commit is a file as of its last commit. The file shares its extents until it changes them.
type commit struct {
	extents      blockmap.Map
	size, blocks uint64
	mtime        int64 // as the name server had it
	forked       bool  // the file has a copy of the extents
}

// changes describes what has happened to a file since its last commit.
type changes struct {
	changed     bool      // the content, the size or a deferred attribute has changed
	since       time.Time // of the first change, or of the last commit in the background
	touched     bool      // attr.Mtime is newer than the name server's
	truncatedAt uint64    // the lowest block at which the file was truncated, or keepAll
	growth      int64     // its part of Table.growth
	admitted    int64     // the blocks that the write in progress has taken of a quota, and has yet to add to growth
	spills      int       // counts the writes that were started
	// isNew says that the node has created the file, and that no descriptor of it has been closed or synced yet.
	isNew    bool
	deferred attrs.Deferred
	wrote    []*volumes.Volume // the volumes that have its dirty extents; the file counts as a user of each
	interruption
}

// hold returns the file of an inode, with one more reference. The caller holds mu.
func (t *Table) hold(inode files.Inode) *file {
	f := t.files[inode]
	if f == nil {
		f = &file{
			table:   t,
			inode:   inode,
			busy:    task.NewSemaphore(t.RT, 1),
			drained: make(chan struct{}, 1),
			stale:   true,
			changes: changes{truncatedAt: keepAll},
		}
		t.files[inode] = f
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
	delete(f.table.files, f.inode)
	if f.removed() { // No commit will claim its blocks. Its last writer has waited for their writes.
		f.revert()
	}
}

// unhold is drop for a caller that does not hold mu.
func (f *file) unhold() {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	f.drop()
}

func (f *file) size() uint64 {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	return f.attr.Size
}

// bumpGeneration marks a change of the content. The caller holds mu.
func (f *file) bumpGeneration() {
	f.table.generations++
	f.generation = f.table.generations
}

// loaded reports whether the file has ever had its extents. The caller holds mu.
func (f *file) loaded() bool { return f.generation != 0 }

// markCommitted makes the file's present state the one to roll back to after a failure. The caller holds mu.
func (f *file) markCommitted() {
	f.committed = commit{extents: f.extents, size: f.attr.Size, blocks: f.attr.Blocks, mtime: f.attr.Mtime}
}

// load installs the extents in a reply, unless the file has newer ones. The caller holds mu.
func (f *file) load(reply *filespb.Reply) {
	reported := attrs.Of(reply.Attr)
	if f.changed || reported.Version < f.attr.Version {
		return
	}
	if f.stale || reported.Version > f.attr.Version {
		next, complete := f.extentsIn(reply)
		f.needsAll = !complete
		if !complete {
			f.stale = true
			return
		}
		if f.loaded() && reported.Version > f.attr.Version {
			f.pages.replaced(f.attr.Version, f.extents, next)
			f.reloads++
		}
		f.table.Volumes.Learn(reply.Positions)
		f.extents = next
		f.bumpGeneration()
		f.pages.loadedAt = f.table.RT.Now()
	}
	f.pages.confirmedAt = f.table.RT.Now()
	f.attr = reported
	f.stale = f.attr.Version < f.newest
	f.markCommitted()
}

// extentsIn returns the file's extents as of a reply. A reply with only the changes does not show what a
// truncation has dropped. The result then has more blocks than the file, and is not complete. The caller
// holds mu.
func (f *file) extentsIn(reply *filespb.Reply) (next blockmap.Map, complete bool) {
	if !reply.OnlyChanges {
		for _, e := range reply.Extents {
			next = append(next, blockmap.Of(e))
		}
		return next, true
	}
	next = slices.Clone(f.extents)
	for _, e := range reply.Extents {
		next.Replace(e.Block, e.Block+e.Count, blockmap.Of(e))
	}
	return next, next.Blocks() == reply.Attr.Blocks
}

// knownVersion returns the version since which the node can fetch only the changes instead of all extents,
// or 0. The caller holds mu.
func (f *file) knownVersion() files.Clock {
	if !f.table.UsesLeases() || f.needsAll || f.changed || len(f.extents) < manyExtents {
		return 0
	}
	return f.attr.Version
}

// noteVersion records that a version of the file exists. No later read returns an older one, unless the file is
// removed before the node has fetched it. The caller holds mu.
func (f *file) noteVersion(version files.Clock) {
	if version > f.attr.Version && !f.exclusive() { // With the lock, it can only be the node's own commit.
		f.newest = max(f.newest, version)
		f.stale = true
	}
}

// fetch loads the committed extents. A file that has been removed keeps its current extents.
func (f *file) fetch(ctx context.Context) error {
	_, err := f.fetchOrKeep(ctx)
	return err
}

// fetchOrKeep is like fetch, but also reports whether the file has been removed.
func (f *file) fetchOrKeep(ctx context.Context) (gone bool, _ error) {
	if err := f.awaitRelease(ctx); err != nil { // Until then, the file has changes and loads nothing.
		return false, err
	}
	f.table.mu.Lock()
	since := f.knownVersion()
	f.table.mu.Unlock()
	_, err := f.table.Conn.CallUntilComplete(ctx, connection.OpenRequest(f.inode, since), f.load)
	if err == nil && since != 0 && f.lacksExtents() {
		_, err = f.table.Conn.CallUntilComplete(ctx, connection.OpenRequest(f.inode, 0), f.load)
	}
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	if err == syscall.ESTALE && f.loaded() {
		f.stale = false
		return true, nil
	}
	return false, err
}

func (f *file) lacksExtents() bool {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	return f.needsAll
}
