package connection

import (
	"context"
	"syscall"
	"time"

	"strake/files"
	"strake/files/names"
	"strake/internal/task"
	"strake/proto/filespb"
)

// completeTries is how many times a node tries to get a file in a cache, while the file is closed but its
// writer has not released it yet.
const completeTries = 6

// RetryDelay paces the attempts of an operation that the name server has refused for now.
var RetryDelay = task.Backoff{First: 10 * time.Millisecond, Max: 250 * time.Millisecond}

// Call runs an operation. If it succeeds, install gets the reply under mu, before any heartbeat can say that the node
// does not need what it grants. install may be nil. If r.Session is set, the request is made only in that
// session.
func (c *Conn) Call(ctx context.Context, r *filespb.Request, install func(*filespb.Reply)) (*filespb.Reply, error) {
	if reply, err := c.answerFromCache(r, install); reply != nil {
		return reply, err
	}
	if ahead := c.readAhead(r); ahead != nil {
		_, _ = c.callServer(ctx, ahead, nil) // If it fails, the request's own call reports why.
		if reply, err := c.answerFromCache(r, install); reply != nil {
			return reply, err
		}
	}
	return c.callServer(ctx, r, install)
}

// callServer is Call without the cache.
func (c *Conn) callServer(ctx context.Context, r *filespb.Request, install func(*filespb.Reply)) (*filespb.Reply, error) {
	if c.index != nil {
		if !names.Reads(r) {
			return nil, syscall.EROFS
		}
		return c.finish(r, c.index.Read(r), install)
	}
	if names.Numbered(r) {
		if err := c.takeSlot(ctx, r); err != nil {
			return nil, err
		}
		defer c.returnSlot(r.Slot)
	}
	if r.GetAwaitLock() == nil { // AwaitLock blocks for a long time, and its reply grants nothing.
		defer c.Unmark(c.Mark())
	}
	c.describeCache(r)
	only := files.Session(r.Session)
	for {
		session, err := c.sessionFor(ctx, r, only)
		if err != nil {
			return nil, err
		}
		r.Session = uint64(session)
		began := c.cfg.RT.LeaseNow()
		reply, repeated, err := c.server.Send(ctx, r)
		if err != nil {
			return nil, err
		}
		if !reply.Expired {
			c.learnNames(r, reply, began)
			return c.finish(r, reply, install)
		}
		c.expire(session)
		// Most requests can be made again in a new session. But an earlier attempt of a change may have
		// succeeded before the session ended, and a commit needs the lock and the addresses that are now lost.
		mayBeDone := repeated && r.Number != 0
		if mayBeDone || r.GetCommit() != nil {
			return nil, Expired()
		}
	}
}

// CallUntilComplete is Call for a request that may find a file of a cache between its close and its release.
func (c *Conn) CallUntilComplete(ctx context.Context, r *filespb.Request, install func(*filespb.Reply)) (*filespb.Reply, error) {
	for try := 1; ; try++ {
		reply, err := c.Call(ctx, r, install)
		if err != syscall.EAGAIN {
			return reply, err
		}
		if try == completeTries {
			return nil, syscall.ENOENT
		}
		if err := c.cfg.RT.Sleep(ctx, RetryDelay.Delay(try)); err != nil {
			return nil, err
		}
	}
}

// sessionFor returns the session in which to make a request. If the argument only is not 0, any other
// session is an error.
func (c *Conn) sessionFor(ctx context.Context, r *filespb.Request, only files.Session) (files.Session, error) {
	session, err := c.Connect(ctx)
	switch {
	case err != nil:
		return 0, err
	case only != 0 && session != only:
		return 0, Expired()
	case changesFiles(r): // The locks that were lost are known before there is a new session.
		return session, c.cfg.MayChange(ctx)
	}
	return session, nil
}

// changesFiles reports whether a request is a program's change of a file or a name, or begins one.
func changesFiles(r *filespb.Request) bool {
	switch r.Op.(type) {
	case *filespb.Request_Create, *filespb.Request_Link, *filespb.Request_Remove, *filespb.Request_Rename,
		*filespb.Request_SetAttr, *filespb.Request_SetXattr, *filespb.Request_SetDirectoryQuota:
		return true
	}
	return r.GetOpen().GetWrite()
}

// takeSlot gives a request a slot and a number, by which the name server recognizes it if it is repeated.
func (c *Conn) takeSlot(ctx context.Context, r *filespb.Request) error {
	if err := c.slots.Acquire(ctx); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	r.Number = c.NextNumber()
	last := len(c.freeSlots) - 1
	r.Slot = c.freeSlots[last]
	c.freeSlots = c.freeSlots[:last]
	return nil
}

// NextNumber returns a request number that is higher than any that the session has used. The caller holds mu.
func (c *Conn) NextNumber() uint64 {
	c.lastNumber++
	return c.lastNumber
}

func (c *Conn) returnSlot(slot uint32) {
	c.mu.Lock()
	c.freeSlots = append(c.freeSlots, slot)
	c.ownChanges++
	c.mu.Unlock()
	c.slots.Release()
}

// OwnChanges returns a number that rises whenever one of the node's changes of the index has ended.
func (c *Conn) OwnChanges() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ownChanges
}

// finish handles a reply: it returns the name server's refusal as an error, or passes the reply to install.
func (c *Conn) finish(r *filespb.Request, reply *filespb.Reply, install func(*filespb.Reply)) (*filespb.Reply, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if clock := files.Clock(reply.Clock); clock >= c.clock {
		c.clock = clock
		c.usage = usageOf(reply)
	}
	errno := syscall.Errno(reply.Errno)
	switch {
	case errno == syscall.ESTALE && inDirectory(r):
		return reply, syscall.ENOENT
	case errno != 0:
		return reply, errno
	case install == nil:
		return reply, nil
	case files.Session(r.Session) != c.session && !names.Reads(r): // What it grants was lost with that session.
		return nil, Expired()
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
