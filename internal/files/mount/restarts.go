package mount

import (
	"context"
	"slices"
	"sync"
	"time"

	"strake/internal/files"
	"strake/internal/files/node"
)

const (
	// restartTimeout is how long the mount waits for the second attempt of an open, which covers a failover of the
	// name server. None comes if the process is killed, or if the kernel fails the open by itself. Neither timeout runs
	// while the mount serves a lookup of the file's name, because that may wait for the file's lock.
	restartTimeout = 10 * time.Second
	// preparedTimeout is how long it waits once a lookup has opened the file. After a second attempt that ended with
	// ENOENT, that lookup may belong to a stat. So this is shorter than the 2 s for which other nodes wait for a lock.
	preparedTimeout = 1500 * time.Millisecond
	// maxMisses is how often one attempt looks a missing name up: to check what it has cached, and anew.
	maxMisses = 2
)

// restarts holds the opens that were answered with ESTALE, and that the kernel is about to repeat. It is safe for
// concurrent use.
type restarts struct {
	mu sync.Mutex
	// pending has one restart for each thread, and several for the ID 0 of the threads that the mount cannot see.
	pending map[uint32][]*restart
}

// restart is an open between its two attempts.
type restart struct {
	name  string // the last part of the path
	flags int
	// anyName says that the path may end in another name, because the kernel has made no lookup of it.
	// The restart then follows all lookups of its thread, for as long as they can be the second attempt's.
	anyName bool

	// The rest is guarded by restarts.mu until the restart is taken.
	ahead   openedAhead
	lookups int // in progress
	// missed is the name that the last lookups have not found, and misses counts those lookups.
	missed string
	misses int
	// left is the time that remained at startedAt, when expiry was last started. It never grows, so a thread
	// that keeps polling the name after a failed open does not keep the file's lock.
	left      time.Duration
	startedAt time.Time
	expiry    *time.Timer
}

// openedAhead is the outcome of opening a file before the kernel asks for that. Its zero value is none.
type openedAhead struct {
	inode   files.Inode
	handle  *node.Handle
	err     error  // if there is no handle
	changes uint64 // for inodes.confirmSize
	// dir is the directory in which the first attempt found the file, or 0 if a later lookup has opened it.
	dir files.Inode
}

func (a openedAhead) close() {
	if a.handle != nil {
		go func() { _ = a.handle.Close(context.Background()) }() // nothing was written through it
	}
}

func (rs *restarts) add(thread uint32, r *restart) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.pending[thread] = append(rs.pending[thread], r)
	r.left, r.startedAt = restartTimeout, time.Now()
	r.expiry = time.AfterFunc(r.left, func() {
		rs.mu.Lock()
		defer rs.mu.Unlock()
		if r.lookups == 0 {
			rs.abandon(thread, r)
		}
	})
}

// abandon ends a restart whose second attempt will not come. The caller holds mu.
func (rs *restarts) abandon(thread uint32, r *restart) {
	wasPending := rs.remove(thread, r)
	if wasPending {
		r.ahead.close()
	}
}

// remove reports whether a restart was still pending. The caller holds mu.
func (rs *restarts) remove(thread uint32, r *restart) bool {
	i := slices.Index(rs.pending[thread], r)
	if i < 0 {
		return false
	}
	r.expiry.Stop()
	rs.pending[thread] = slices.Delete(rs.pending[thread], i, i+1)
	if len(rs.pending[thread]) == 0 {
		delete(rs.pending, thread)
	}
	return true
}

// beginLookup returns a thread's restart for a name, or nil, and what has been opened for it so far. The restart does
// not expire until endLookup.
func (rs *restarts) beginLookup(thread uint32, name string) (*restart, openedAhead) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, r := range rs.pending[thread] {
		attemptFailed := r.misses > 0 && r.missed != name || r.misses == maxMisses
		if r.anyName && attemptFailed {
			rs.abandon(thread, r)
			break
		}
		if r.name != name && !r.anyName {
			continue
		}
		if r.lookups == 0 {
			r.expiry.Stop()
			r.left -= time.Since(r.startedAt)
		}
		r.lookups++
		return r, r.ahead
	}
	return nil, openedAhead{}
}

func (rs *restarts) endLookup(thread uint32, r *restart) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r.lookups--
	if r.lookups == 0 && slices.Contains(rs.pending[thread], r) {
		r.startedAt = time.Now()
		r.expiry.Reset(r.left)
	}
}

// lookedUp records whether a lookup in progress has found that its name is missing.
func (rs *restarts) lookedUp(r *restart, name string, missing bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if missing {
		r.missed = name
		r.misses++
	} else {
		r.missed, r.misses = "", 0
	}
}

// prepare gives a restart the file that a lookup in progress has found.
func (rs *restarts) prepare(thread uint32, r *restart, ahead openedAhead) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if !slices.Contains(rs.pending[thread], r) {
		ahead.close()
		return
	}
	r.ahead.close()
	r.ahead = ahead
	r.left = min(r.left, preparedTimeout)
}

// take ends the restart that an open with these flags belongs to, and returns it. It returns nil for
// a first attempt. The inode is 0 if the open creates its file.
func (rs *restarts) take(thread uint32, inode files.Inode, name string, flags int) *restart {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, r := range slices.Clone(rs.pending[thread]) {
		if r.leadsTo(inode, name) && r.flags == flags {
			rs.remove(thread, r)
			return r
		}
		if r.anyName { // The thread has gone on to another open.
			rs.abandon(thread, r)
		}
	}
	return nil
}

// leadsTo reports whether the second attempt can end with a file. The caller holds restarts.mu.
func (r *restart) leadsTo(inode files.Inode, name string) bool {
	switch {
	case !r.anyName: // The inode may have been renamed since its lookup, so either identifies it.
		return r.name == name || inode != 0 && r.ahead.inode == inode
	case inode == 0:
		return r.missed == name
	}
	return r.misses == 0 && r.ahead.inode == inode
}

// takeAll ends all restarts, and returns them by their threads.
func (rs *restarts) takeAll() map[uint32][]*restart {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	all := rs.pending
	rs.pending = map[uint32][]*restart{}
	for _, list := range all {
		for _, r := range list {
			r.expiry.Stop()
		}
	}
	return all
}

// close ends all restarts, and closes their files.
func (rs *restarts) close() {
	for _, list := range rs.takeAll() {
		for _, r := range list {
			if r.ahead.handle != nil {
				_ = r.ahead.handle.Close(context.Background())
			}
		}
	}
}
