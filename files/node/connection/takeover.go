package connection

import (
	"cmp"
	"context"

	"strake/files"
	"strake/files/node/suspended"
)

// This file passes a connection from one process to the next.

// EndChanges waits for the numbered requests in flight, and lets no other begin. A request that arrived
// late could undo a change of the next process.
func (c *Conn) EndChanges(ctx context.Context) error {
	for taken := range files.Slots {
		if err := c.slots.Acquire(ctx); err != nil {
			for range taken {
				c.slots.Release()
			}
			return err
		}
	}
	return nil
}

// Describe fills in the connection's part of a suspended state. The caller holds mu.
func (c *Conn) Describe(s *suspended.Node) {
	// Locks that have lapsed must stay with their session. The next process finds that it has ended.
	s.Session, s.LastNumber, s.Clock = cmp.Or(c.session, c.former), c.lastNumber, c.clock
}

// Continue takes the place of Begin for a node that continues another process, and must share its locks
// if that process did. s is nil after a crash. No task may be running yet.
func (c *Conn) Continue(shared bool, s *suspended.Node) {
	c.shared = shared
	if s != nil {
		c.session, c.lastNumber, c.clock = s.Session, s.LastNumber, s.Clock
	}
}

// EndSession ends the session of a process that has crashed. All nodes would otherwise wait for its locks
// until it expires. This also keeps a commit that was in flight at the crash from changing a file after
// the node has reopened the file.
func (c *Conn) EndSession(ctx context.Context, session files.Session) error {
	_, _, err := c.server.Send(ctx, closeSessionRequest(session))
	return err
}

// Succeed is like EndSession, but first opens a new session, and passes the advisory locks and the write
// locks on to it. It returns the new session if that session has received the write locks, and otherwise 0.
func (c *Conn) Succeed(ctx context.Context, former files.Session) (successor files.Session, err error) {
	s, err := c.openAfter(ctx, former)
	if err != nil { // There may be no room for one more session.
		return 0, c.EndSession(ctx, former)
	}
	passed := files.Session(s.reclaimed.GetEnded()) == former
	if s.reclaimed == nil {
		passed, err = c.passWriteLocks(ctx, former, s.id)
		if err != nil {
			return 0, err
		}
	}
	c.use(s)
	if !passed {
		return 0, nil
	}
	return s.id, nil
}

// passWriteLocks ends a session, and reports whether its successor has received its write locks.
func (c *Conn) passWriteLocks(ctx context.Context, former, successor files.Session) (passed bool, err error) {
	r := closeSessionRequest(former)
	r.GetCloseSession().Successor = uint64(successor)
	reply, _, err := c.server.Send(ctx, r)
	if err != nil || reply.Errno != 0 {
		return false, c.EndSession(ctx, former)
	}
	return !reply.Expired, nil
}
