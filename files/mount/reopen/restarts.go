package reopen

import (
	"context"
	"slices"
	"sync"
	"time"

	"strake/files"
	"strake/files/coherence"
	"strake/files/node"
	"strake/internal/task"
)

const (
	// restartTimeout is how long the mount waits for the second attempt of an open, which covers a
	// failover of the name server. There is no second attempt if the process is killed, or if the kernel
	// fails the open by itself. Neither timeout runs while the thread waits for the mount.
	restartTimeout = 10 * time.Second
	// preparedTimeout is how long the mount waits once a lookup has opened the file in advance. If the
	// second attempt has already failed with ENOENT, that lookup may belong to a later stat, and no open
	// follows. The open file may hold the write lock meanwhile, so this is shorter than the 2 s for which
	// other nodes wait for that lock.
	preparedTimeout = 1500 * time.Millisecond
	// timerStep is the most time that one sleep of the timer deducts from a timeout. So a pause of the
	// mount's own process does not expire a restart whose second attempt is waiting to be read.
	timerStep = 250 * time.Millisecond
)

// Table holds the opens that were answered with ESTALE, and that the kernel is about to repeat. It
// is safe for concurrent use.
type Table struct {
	rt    task.Runtime
	saver func(thread uint32, s *Saved) // may be nil

	mu sync.Mutex
	// pending has one restart for each thread, and several for the ID 0 of the threads that the
	// mount cannot see.
	pending map[uint32][]*Restart
}

// Restart is an open between its two attempts.
type Restart struct {
	Name  string // the last part of the path
	Flags int
	// AnyName says that Name is unreliable, because the kernel may have reached the file through a cached
	// name, without a lookup. The restart then records its thread's lookups in Walk, for as long as they
	// can belong to the second attempt.
	AnyName bool
	// Doubtful says that the open may have been a late second attempt itself. The kernel does not retry a
	// second attempt, so the next open may belong to another system call.
	Doubtful bool
	// First is the number of the request that was restarted.
	First uint64

	// The rest is guarded by Table.mu until the restart is taken.
	Ahead Ahead
	Walk  Walk // empty unless AnyName is set
	// Late says that the second attempt has probably failed in the kernel. No file is open for it.
	Late bool
	// second is the number of the request that has taken the restart, which a crash may repeat.
	second   uint64
	requests int // the thread's requests in progress
	// left is the time that remained at startedAt, when its timer was last started. It never grows,
	// so a thread that keeps polling the name after a failed open does not keep the file's lock.
	left        time.Duration
	startedAt   time.Time
	cancelTimer context.CancelFunc // may be nil
}

// Ahead is the outcome of opening a file before the kernel requests the open. The zero value means that no
// open was tried.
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
	return &Table{rt: rt, pending: map[uint32][]*Restart{}}
}

// Add records that a thread's open is being answered with ESTALE.
func (rs *Table) Add(thread uint32, r *Restart) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if former := rs.of(thread); former != nil {
		rs.abandon(thread, former)
	}
	if len(rs.pending) >= threadsKept { // Nothing tells the mount that a thread has ended.
		rs.forgetLate()
	}
	rs.pending[thread] = append(rs.pending[thread], r)
	r.left = restartTimeout
	rs.startTimer(thread, r)
	rs.save(thread, r)
}

// of returns the restart of a thread that the mount can see, or nil. The caller holds mu.
func (rs *Table) of(thread uint32) *Restart {
	if thread == 0 || len(rs.pending[thread]) == 0 {
		return nil
	}
	return rs.pending[thread][0]
}

// forgetLate ends all late restarts. The caller holds mu.
func (rs *Table) forgetLate() {
	for thread := range rs.pending {
		if r := rs.of(thread); r != nil && r.Late {
			rs.remove(thread, r)
		}
	}
}

// startTimer marks a restart as late when its timeout expires. The caller holds mu.
func (rs *Table) startTimer(thread uint32, r *Restart) {
	ctx, stop := context.WithCancel(context.Background())
	r.startedAt, r.cancelTimer = rs.rt.Now(), stop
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
		rs.expire(thread, r)
	})
}

func (r *Restart) stopTimer() {
	if r.cancelTimer != nil {
		r.cancelTimer()
	}
}

// expire makes a restart late. The caller holds mu.
func (rs *Table) expire(thread uint32, r *Restart) {
	if thread == 0 { // The next open may even come from a different thread.
		rs.abandon(thread, r)
		return
	}
	r.stopTimer()
	r.Ahead.Close(rs.rt)
	r.Late, r.Ahead = true, Ahead{Inode: r.Ahead.Inode}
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
	if rs.isSaved(r) {
		rs.saver(thread, nil)
	}
	return true
}

// BeginLookup returns the restart for which a lookup should open its file, or nil, and the file that has
// been opened for that restart so far. The restart does not expire until End.
func (rs *Table) BeginLookup(thread uint32, parent uint64, name string) (*Restart, Ahead) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, r := range slices.Clone(rs.pending[thread]) {
		switch {
		case r.second != 0 || !r.Walk.mayContinue(parent, name):
			rs.abandon(thread, r)
		case r.Walk.Misses >= missesPerAttempt:
			rs.expire(thread, r)
		case !r.Late && (r.AnyName || r.Name == name):
			rs.hold(r)
			return r, r.Ahead
		}
	}
	return nil, Ahead{}
}

// Begin returns a thread's restart, or nil, for any other request that an open can cause. The restart
// does not expire until End.
func (rs *Table) Begin(thread uint32) *Restart {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r := rs.of(thread)
	if r != nil {
		rs.hold(r)
	}
	return r
}

// hold stops a restart's timer for a request. The caller holds mu.
func (rs *Table) hold(r *Restart) {
	if r.requests == 0 {
		r.stopTimer()
		r.left -= min(rs.rt.Now().Sub(r.startedAt), timerStep)
	}
	r.requests++
}

// End must be called with the result of Begin or BeginLookup once the request is answered.
func (rs *Table) End(thread uint32, r *Restart) {
	if r == nil {
		return
	}
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r.requests--
	if r.requests == 0 && !r.Late && slices.Contains(rs.pending[thread], r) {
		rs.startTimer(thread, r)
	}
}

// LookedUp records what a lookup has found. The attributes are zero if it has failed.
func (rs *Table) LookedUp(thread uint32, parent uint64, name string, found node.Attr) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	switch r := rs.of(thread); {
	case r == nil || !r.AnyName:
	case found.Inode != 0 && r.Walk.Misses >= missesPerAttempt: // The attempt has failed with ENOENT.
		rs.abandon(thread, r)
	default:
		r.Walk = r.Walk.with(Step{parent, []byte(name), found.Inode, found.Mode})
		rs.save(thread, r)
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

// Attempt is a request to open or create a file.
type Attempt struct {
	Thread  uint32
	Request uint64      // its number
	Inode   files.Inode // 0 if it creates the file
	Name    string
	Flags   int
}

// Take ends the restart that an attempt belongs to, and returns it. It returns nil for a first attempt.
func (rs *Table) Take(a Attempt) *Restart {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	i := slices.IndexFunc(rs.pending[a.Thread], func(r *Restart) bool { return r.leadsTo(a) })
	if i < 0 {
		if r := rs.of(a.Thread); r != nil { // The thread has gone on to another open.
			rs.abandon(a.Thread, r)
		}
		return nil
	}
	r := rs.pending[a.Thread][i]
	if !rs.isSaved(r) {
		rs.remove(a.Thread, r)
		return r
	}
	// Only the thread's next request proves that the kernel has received the reply.
	taken := *r
	r.second, r.Ahead.Handle = a.Request, nil
	rs.expire(a.Thread, r)
	rs.save(a.Thread, r)
	return &taken
}

// leadsTo reports whether an attempt can be this restart's second attempt. The caller holds Table.mu.
func (r *Restart) leadsTo(a Attempt) bool {
	sameInode := a.Inode != 0 && a.Inode == r.Ahead.Inode
	switch last, ended := r.Walk.End(); {
	case r.second != 0:
		return a.Request == r.second
	case a.Request == r.First || a.Flags != r.Flags:
		return false
	case !r.AnyName: // The inode may have been renamed since its lookup, so either identifies it.
		return a.Name == r.Name || sameInode
	case ended:
		return a.Inode == last.Inode && (a.Inode != 0 || a.Name == string(last.Name))
	}
	return sameInode // The path leads through /proc or a bind mount.
}

// TakeAll ends the restarts that are not late, and returns them by thread. They stay saved.
func (rs *Table) TakeAll() map[uint32][]*Restart {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	all := map[uint32][]*Restart{}
	for thread, list := range rs.pending {
		if list[0].Late { // It is the thread's only restart.
			continue
		}
		for _, r := range list {
			r.stopTimer()
		}
		all[thread] = list
		delete(rs.pending, thread)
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
