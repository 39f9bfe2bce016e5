package mount

import (
	"maps"
	"slices"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/files"
	"strake/files/coherence"
	"strake/proto/filespb"
)

// A mount that caches names asks the name server what other nodes have changed, and makes the kernel drop
// the affected names and attributes (the rule noticed-changes in package coherence). Each change that the
// name server reports is called a notice. A reply that is in flight may still have the old state, so a
// notice is handled in two steps. At once, replies about the inode stop getting lifetimes (cache timeouts).
// One interval later, when the kernel has applied the earlier replies, the mount sends it the
// notifications.

const (
	noticeInterval = 250 * time.Millisecond
	// noticeAge is how long a notice keeps replies from getting lifetimes. An answer from the name server
	// that is older than this gets no lifetime either.
	noticeAge = time.Second
	// expirationsAtOnce bounds the threads that wait for the locks of directories.
	expirationsAtOnce = 16
)

// notices is the part of inodes that has the last changes. It is guarded by inodes.mu.
type notices struct {
	noticedAt    map[files.Inode]time.Time
	allNoticedAt time.Time
	due          *filespb.Changes // the changes that await their second step
	// expiring has the cached names that the kernel has yet to drop. It maps a directory and a name to the
	// inode. Each directory has its own task, because a request can keep a directory locked for a long
	// time.
	expiring map[files.Inode]map[string]files.Inode
}

// followChanges runs until the mount ends.
func (f *fileSystem) followChanges() {
	if f.inodes.cacheNames == 0 || f.fs.ReadOnly() || !f.policy.Follows(coherence.NoticedChanges) {
		return
	}
	f.fs.FollowChanges(f.mountCtx, noticeInterval, func(changes *filespb.Changes) {
		applied := false
		f.background.UnlessStopped(func() {
			for _, dir := range f.inodes.applyNotices() {
				f.background.Run(func() { f.expireNames(dir) })
			}
			applied = true
		})
		if !applied { // A suspension has skipped the step. It may yet be aborted, so assume that everything has changed.
			changes = &filespb.Changes{Unknown: true}
		}
		f.inodes.notice(changes)
	})
}

// notice is the first step of a notice: replies about the changed inodes stop getting lifetimes.
func (c *inodes) notice(changes *filespb.Changes) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.rt.Now()
	maps.DeleteFunc(c.noticedAt, func(_ files.Inode, at time.Time) bool { return now.Sub(at) > noticeAge })
	for _, number := range slices.Concat(changes.GetChanged(), changes.GetUnnamed()) {
		c.noticedAt[files.Inode(number)] = now
	}
	if changes.GetUnknown() {
		c.allNoticedAt = now
	}
	c.due = changes
}

// isNoticed reports whether a reply may be older than a notice. The caller holds mu.
func (c *inodes) isNoticed(number files.Inode) bool {
	now := c.rt.Now()
	return now.Sub(c.noticedAt[number]) < noticeAge || now.Sub(c.allNoticedAt) < noticeAge
}

// mayHaveMissedNotice reports whether the answer to a call that began at askedAt is too old to be given a
// lifetime.
func (f *fileSystem) mayHaveMissedNotice(askedAt time.Time) bool {
	return f.inodes.cacheNames > 0 && !f.fs.ReadOnly() && f.rt.Now().Sub(askedAt) >= noticeAge
}

// expireIfLate zeroes the lifetimes in a reply that may have missed a notice.
func (f *fileSystem) expireIfLate(askedAt time.Time, out *fuse.EntryOut) {
	if f.mayHaveMissedNotice(askedAt) {
		out.SetEntryTimeout(0)
		out.SetAttrTimeout(0)
	}
}

// applyNotices is the second step of a notice: it invalidates attributes and queues names for expiry. It
// returns the directories for which the caller must start an expireNames task.
func (c *inodes) applyNotices() (dirs []files.Inode) {
	c.mu.Lock()
	changed, unnamed := c.due.GetChanged(), c.due.GetUnnamed()
	if c.due.GetUnknown() {
		for number := range c.byNumber {
			changed = append(changed, uint64(number))
		}
		changed = append(changed, c.inheritedFiles()...)
		unnamed = changed
	}
	c.mu.Unlock()
	slices.Sort(changed)
	for _, number := range slices.Compact(changed) {
		c.dropAttributes(files.Inode(number))
	}
	for _, number := range unnamed {
		dirs = append(dirs, c.queueNames(files.Inode(number))...)
	}
	return dirs
}

func (c *inodes) dropAttributes(number files.Inode) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if in := c.byNumber[number]; in != nil {
		c.endLease(in)
	} else if c.afterCrash {
		c.invalidate(number)
	}
}

// queueNames queues a file's cached names for expiry. The names of directories are left out, because they
// last only for maxDirectoryLifetime.
func (c *inodes) queueNames(number files.Inode) (newDirs []files.Inode) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.namesInKernel(number) {
		if c.expiring[n.dir] == nil {
			c.expiring[n.dir] = map[string]files.Inode{}
			newDirs = append(newDirs, n.dir)
		}
		c.expiring[n.dir][n.name] = number
	}
	return newDirs
}

// takeExpiring returns the names that are queued for a directory. If there are none, the directory's task
// must end.
func (c *inodes) takeExpiring(dir files.Inode) map[string]files.Inode {
	c.mu.Lock()
	defer c.mu.Unlock()
	queued := c.expiring[dir]
	c.expiring[dir] = map[string]files.Inode{}
	if len(queued) == 0 {
		delete(c.expiring, dir)
	}
	return queued
}

func (f *fileSystem) expireNames(dir files.Inode) {
	if f.expirations.Acquire(f.mountCtx) != nil {
		return
	}
	defer f.expirations.Release()
	for queued := f.inodes.takeExpiring(dir); len(queued) > 0; queued = f.inodes.takeExpiring(dir) {
		for _, name := range slices.Sorted(maps.Keys(queued)) {
			if f.kernel.Minor() < expiresNamesSince && f.leadsTo(dir, name, queued[name]) {
				continue
			}
			for _, id := range f.ids.All(dir) {
				f.kernel.ExpireName(id, name)
			}
		}
	}
}

func (f *fileSystem) leadsTo(dir files.Inode, name string, number files.Inode) bool {
	a, err := f.fs.Lookup(f.mountCtx, dir, name)
	return err == nil && a.Inode == number
}
