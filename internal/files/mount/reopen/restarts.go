package reopen

import (
	"context"
	"slices"
	"sync"
	"time"

	"strake/internal/files"
	"strake/internal/files/coherence"
	"strake/internal/files/node"
	"strake/internal/task"
)

const (
	// restartTimeout is how long the mount waits for the second attempt of an open, which covers a
	// failover of the name server. None comes if the process is killed, or if the kernel fails the
	// open by itself. Neither timeout runs while the mount serves a lookup of the file's name,
	// because that may wait for the file's lock.
	restartTimeout = 10 * time.Second
	// preparedTimeout is how long it waits once a lookup has opened the file. After a second
	// attempt that ended with ENOENT, that lookup may belong to a stat. So this is shorter than the
	// 2 s for which other nodes wait for a lock.
	preparedTimeout = 1500 * time.Millisecond
	// timerStep is the most that one wait counts for. A pause of the mount's own process thus expires
	// no restart whose second attempt is waiting to be read.
	timerStep = 250 * time.Millisecond
	// maxMisses is how often one attempt looks a missing name up: to check what it has cached, and
	// anew.
	maxMisses = 2
)

// Table holds the opens that were answered with ESTALE, and that the kernel is about to repeat. It
// is safe for concurrent use.
type Table struct {
	rt task.Runtime

	mu sync.Mutex
	// pending has one restart for each thread, and several for the ID 0 of the threads that the
	// mount cannot see.
	pending map[uint32][]*Restart
	// doubted has the threads whose next restart may come from a second attempt.
	doubted map[uint32]bool
}

// Restart is an open between its two attempts.
type Restart struct {
	Name  string // the last part of the path
	Flags int
	// AnyName says that the path may end in another name, because the kernel has made no lookup of
	// it. The restart then follows all lookups of its thread, for as long as they can be the second
	// attempt's.
	AnyName bool
	// Doubtful says that the thread's last restart has expired. The open may then have been a late
	// second attempt, which the kernel does not repeat, and the next one may belong to another
	// system call.
	Doubtful bool

	// The rest is guarded by Table.mu until the restart is taken.
	Ahead   Ahead
	lookups int  // in progress
	Found   bool // the last lookup has found its name
	// Missed is the name that the last lookups have not found, and misses counts those lookups.
	Missed string
	Misses int
	// left is the time that remained at startedAt, when its timer was last started. It never grows,
	// so a thread that keeps polling the name after a failed open does not keep the file's lock.
	left      time.Duration
	startedAt time.Time
	stopTimer context.CancelFunc
}

// Ahead is the outcome of opening a file before the kernel asks for that. Its zero value is none.
type Ahead struct {
	Inode    files.Inode
	Handle   *node.Handle
	Err      error              // if there is no handle
	Revision coherence.Revision // for coherence.Inode.ConfirmSize
	// Dir is the directory in which the first attempt found the file, or 0 if a later lookup has
	// opened it.
	Dir files.Inode
}

// Close closes the file, if there is one, in the background.
func (a Ahead) Close(rt task.Runtime) {
	if a.Handle != nil {
		rt.Go(func() { _ = a.Handle.Close(context.Background()) }) // nothing was written through it
	}
}

// NewTable returns an empty Table.
func NewTable(rt task.Runtime) *Table {
	return &Table{rt: rt, doubted: map[uint32]bool{}, pending: map[uint32][]*Restart{}}
}

// Add records that a thread's open is being answered with ESTALE.
func (rs *Table) Add(thread uint32, r *Restart) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.pending[thread] = append(rs.pending[thread], r)
	if rs.doubted[thread] {
		delete(rs.doubted, thread)
		r.Doubtful, r.Ahead.Dir = true, 0
	}
	r.left = restartTimeout
	rs.startTimer(thread, r)
}

// startTimer has a restart abandoned when its time is over. The caller holds mu.
func (rs *Table) startTimer(thread uint32, r *Restart) {
	ctx, stop := context.WithCancel(context.Background())
	r.startedAt, r.stopTimer = rs.rt.Now(), stop
	step := min(r.left, timerStep)
	rs.rt.Go(func() {
		_ = rs.rt.Sleep(ctx, step) // The context is checked under the lock.
		rs.mu.Lock()
		defer rs.mu.Unlock()
		if ctx.Err() != nil {
			return
		}
		r.left -= step
		if r.left > 0 {
			rs.startTimer(thread, r)
			return
		}
		rs.abandon(thread, r)
		if r.Misses < maxMisses {
			rs.doubt(thread)
		}
	})
}

// Reject ends a doubtful restart that was taken, so that its open counts as a first attempt.
func (rs *Table) Reject(thread uint32, r *Restart) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r.Ahead.Close(rs.rt)
	if r.Found { // A path without lookups, as through /proc, could otherwise never be opened.
		rs.doubt(thread)
	}
}

// doubt marks a thread's next restart. The caller holds mu.
func (rs *Table) doubt(thread uint32) {
	if len(rs.doubted) == threadsKept { // Nothing tells the mount that a thread has ended.
		clear(rs.doubted)
	}
	rs.doubted[thread] = true
}

// abandon ends a restart whose second attempt will not come. The caller holds mu.
func (rs *Table) abandon(thread uint32, r *Restart) {
	wasPending := rs.remove(thread, r)
	if wasPending {
		r.Ahead.Close(rs.rt)
	}
}

// remove reports whether a restart was still pending. The caller holds mu.
func (rs *Table) remove(thread uint32, r *Restart) bool {
	i := slices.Index(rs.pending[thread], r)
	if i < 0 {
		return false
	}
	r.stopTimer()
	rs.pending[thread] = slices.Delete(rs.pending[thread], i, i+1)
	if len(rs.pending[thread]) == 0 {
		delete(rs.pending, thread)
	}
	return true
}

// BeginLookup returns a thread's restart for a name, or nil, and what has been opened for it so
// far. The restart does not expire until EndLookup.
func (rs *Table) BeginLookup(thread uint32, name string) (*Restart, Ahead) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, r := range rs.pending[thread] {
		attemptFailed := r.Misses > 0 && r.Missed != name || r.Misses == maxMisses
		if r.AnyName && attemptFailed {
			rs.abandon(thread, r)
			break
		}
		if r.Name != name && !r.AnyName {
			continue
		}
		if r.lookups == 0 {
			r.stopTimer()
			r.left -= min(rs.rt.Now().Sub(r.startedAt), timerStep)
		}
		r.lookups++
		return r, r.Ahead
	}
	return nil, Ahead{}
}

// EndLookup must follow a BeginLookup that has returned a restart.
func (rs *Table) EndLookup(thread uint32, r *Restart) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r.lookups--
	if r.lookups == 0 && slices.Contains(rs.pending[thread], r) {
		rs.startTimer(thread, r)
	}
}

// LookedUp records whether a lookup in progress has found that its name is missing.
func (rs *Table) LookedUp(r *Restart, name string, missing bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r.Found = !missing
	if missing {
		r.Missed = name
		r.Misses++
	} else {
		r.Missed, r.Misses = "", 0
	}
}

// Prepare gives a restart the file that a lookup in progress has found.
func (rs *Table) Prepare(thread uint32, r *Restart, ahead Ahead) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if !slices.Contains(rs.pending[thread], r) {
		ahead.Close(rs.rt)
		return
	}
	r.Ahead.Close(rs.rt)
	r.Ahead = ahead
	r.left = min(r.left, preparedTimeout)
}

// Take ends the restart that an open with these flags belongs to, and returns it. It returns nil
// for a first attempt. The inode is 0 if the open creates its file.
func (rs *Table) Take(thread uint32, inode files.Inode, name string, flags int) *Restart {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, r := range slices.Clone(rs.pending[thread]) {
		if r.leadsTo(inode, name) && r.Flags == flags {
			rs.remove(thread, r)
			return r
		}
		if r.AnyName { // The thread has gone on to another open.
			rs.abandon(thread, r)
		}
	}
	return nil
}

// leadsTo reports whether the second attempt can end with a file. The caller holds Table.mu.
func (r *Restart) leadsTo(inode files.Inode, name string) bool {
	switch {
	case !r.AnyName: // The inode may have been renamed since its lookup, so either identifies it.
		return r.Name == name || inode != 0 && r.Ahead.Inode == inode
	case inode == 0:
		return r.Missed == name
	}
	return r.Misses == 0 && r.Ahead.Inode == inode
}

// TakeAll ends all restarts, and returns them by their threads.
func (rs *Table) TakeAll() map[uint32][]*Restart {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	all := rs.pending
	rs.pending = map[uint32][]*Restart{}
	for _, list := range all {
		for _, r := range list {
			r.stopTimer()
		}
	}
	return all
}

// Close ends all restarts, and closes their files.
func (rs *Table) Close() {
	for _, list := range rs.TakeAll() {
		for _, r := range list {
			if r.Ahead.Handle != nil {
				_ = r.Ahead.Handle.Close(context.Background())
			}
		}
	}
}
