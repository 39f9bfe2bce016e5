package node

import (
	"context"
	"syscall"
	"time"

	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/files/names"
	"strake/internal/task"
)

var retryDelay = task.Backoff{First: 10 * time.Millisecond, Max: 250 * time.Millisecond}

// connection is the part of an FS that talks to the name server. It is guarded by FS.mu.
type connection struct {
	session   files.Session // 0 while the node has none
	renewedAt time.Time     // when the last call began that has opened or renewed it
	gone      error         // is set for good once the file system has been removed

	lastNumber uint64   // of a numbered request
	ownChanges uint64   // counts the numbered requests that have ended
	freeSlots  []uint32 // those without a request in flight

	clock files.Clock         // the highest in any reply
	marks map[files.Clock]int // counts the calls in flight by the clock at their start; see mark
}

func newConnection() connection {
	c := connection{marks: map[files.Clock]int{}}
	for slot := range uint32(files.Slots) {
		c.freeSlots = append(c.freeSlots, slot)
	}
	return c
}

// call runs an operation. If it succeeds, install gets the reply under mu, before any heartbeat can say that the node
// does not need what it grants. install may be nil. A request that has a session is made only in that one.
func (fs *FS) call(ctx context.Context, r *filespb.Request, install func(*filespb.Reply)) (*filespb.Reply, error) {
	if fs.snapshot != nil {
		if !names.Reads(r) {
			return nil, syscall.EROFS
		}
		return fs.finish(r, fs.snapshot.Read(r), install)
	}
	if names.Numbered(r) {
		if err := fs.takeSlot(ctx, r); err != nil {
			return nil, err
		}
		defer fs.returnSlot(r.Slot)
	}
	if r.GetAwaitLock() == nil { // That waits long, and its reply grants nothing.
		defer fs.unmark(fs.mark())
	}
	only := files.Session(r.Session)
	for {
		session, err := fs.sessionFor(ctx, r, only)
		if err != nil {
			return nil, err
		}
		r.Session = uint64(session)
		began := fs.cfg.RT.Now()
		reply, repeated, err := fs.send(ctx, r)
		if err != nil {
			return nil, err
		}
		if !reply.Expired {
			fs.learnDirectories(r, reply, began)
			return fs.finish(r, reply, install)
		}
		fs.expire(session)
		// Most requests can be made again in a new session. But an earlier attempt of a change may have
		// succeeded before the session ended, and a commit needs the lock and the addresses that are now lost.
		mayBeDone := repeated && r.Number != 0
		if mayBeDone || r.GetCommit() != nil {
			return nil, errExpired()
		}
	}
}

// sessionFor returns the session in which to make a request. If only is not 0, it must be that one.
func (fs *FS) sessionFor(ctx context.Context, r *filespb.Request, only files.Session) (files.Session, error) {
	session, err := fs.connect(ctx)
	switch {
	case err != nil:
		return 0, err
	case only != 0 && session != only:
		return 0, errExpired()
	case changesFiles(r): // The locks that were lost are known before there is a new session.
		return session, fs.checkProgram(ctx)
	}
	return session, nil
}

// takeSlot gives a request a slot and a number, by which the name server recognizes it if it is repeated.
func (fs *FS) takeSlot(ctx context.Context, r *filespb.Request) error {
	if err := fs.slots.Acquire(ctx); err != nil {
		return err
	}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.lastNumber++
	r.Number = fs.lastNumber
	last := len(fs.freeSlots) - 1
	r.Slot = fs.freeSlots[last]
	fs.freeSlots = fs.freeSlots[:last]
	fs.directories.Begin(r)
	return nil
}

func (fs *FS) returnSlot(slot uint32) {
	fs.mu.Lock()
	fs.freeSlots = append(fs.freeSlots, slot)
	fs.ownChanges++
	fs.mu.Unlock()
	fs.slots.Release()
}

// OwnChanges returns a number that rises whenever one of the node's changes of the index has ended.
func (fs *FS) OwnChanges() uint64 {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return fs.ownChanges
}

// mark keeps heartbeats at the current clock until unmark. A reply that is on its way may grant a lock or name extents,
// and a heartbeat with a later clock that lacks them would let the name server take them back.
func (fs *FS) mark() files.Clock {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.marks[fs.clock]++
	return fs.clock
}

func (fs *FS) unmark(clock files.Clock) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.marks[clock]--
	if fs.marks[clock] == 0 {
		delete(fs.marks, clock)
	}
}

// finish takes a reply: it returns the name server's refusal as an error, or passes the reply to install.
func (fs *FS) finish(r *filespb.Request, reply *filespb.Reply, install func(*filespb.Reply)) (*filespb.Reply, error) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if clock := files.Clock(reply.Clock); clock >= fs.clock {
		fs.clock = clock
		fs.usage = usageOf(reply)
	}
	errno := syscall.Errno(reply.Errno)
	switch {
	case errno == syscall.ESTALE && inDirectory(r):
		return reply, syscall.ENOENT
	case errno != 0:
		return reply, errno
	case install == nil:
		return reply, nil
	case files.Session(r.Session) != fs.session && !names.Reads(r): // What it grants was lost with that session.
		return nil, errExpired()
	}
	install(reply)
	return reply, nil
}

// inDirectory reports whether a request is about the names in a directory. If that directory no longer exists, the
// name server answers ESTALE, which released mounts rely on. Inode numbers are never reused, so ENOENT is true too.
func inDirectory(r *filespb.Request) bool {
	switch r.Op.(type) {
	case *filespb.Request_Lookup, *filespb.Request_List, *filespb.Request_Create, *filespb.Request_Link,
		*filespb.Request_Remove, *filespb.Request_Rename:
		return true
	}
	return false
}

// send delivers a request to the current name server, and reports whether that took several attempts.
//
// A node that shares its locks waits while the name server is on an old chunk server, because no other
// was up. But it can do without a predecessor's write locks.
func (fs *FS) send(ctx context.Context, r *filespb.Request) (reply *filespb.Reply, repeated bool, err error) {
	return fs.server.Send(ctx, r, fs.shared && r.GetCloseSession().GetSuccessor() == 0)
}

// noteGone takes the news that the file system has been removed.
func (fs *FS) noteGone(why error) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.gone = why
	fs.loseSession(why)
}

func (fs *FS) wasServed() bool {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return fs.clock != 0
}
