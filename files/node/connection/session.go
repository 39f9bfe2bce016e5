package connection

import (
	"cmp"
	"context"
	"syscall"
	"time"

	"strake/files"
	"strake/internal/errs"
	"strake/proto/filespb"
)

// mayExpireAfter is half the time without a heartbeat after which a session ends.
const mayExpireAfter = 10 * time.Second

// Expired returns the error of an operation that needs a session which has ended.
func Expired() error {
	return errs.New(errs.LeaseLost, "", "the node's session with the name server has expired").
		WithHint("the node was paused or cut off for 20 s; open the file again")
}

// Session returns the session, or 0 while there is none. The caller holds mu.
func (c *Conn) Session() files.Session { return c.session }

// MayHaveExpired reports whether the session has gone without renewal for longer than mayExpireAfter. The
// caller holds mu.
func (c *Conn) MayHaveExpired() bool { return c.cfg.RT.LeaseNow().Sub(c.renewedAt) > mayExpireAfter }

// CurrentSession is Session for a caller that does not hold mu.
func (c *Conn) CurrentSession() files.Session {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.session
}

// Connect returns the session, and opens one if there is none.
func (c *Conn) Connect(ctx context.Context) (files.Session, error) {
	if session := c.CurrentSession(); session != 0 {
		return session, nil
	}
	if err := c.connecting.Acquire(ctx); err != nil {
		return 0, err
	}
	defer c.connecting.Release()
	if session := c.CurrentSession(); session != 0 { // Another call has opened it meanwhile.
		return session, nil
	}
	c.mu.Lock()
	former := c.former
	c.mu.Unlock()
	s, err := c.openAfter(ctx, former)
	if err != nil {
		return 0, err
	}
	c.use(s)
	return s.id, nil
}

// Begin opens the first session. The node shares its locks unless the name server declines, as it does for
// a read-only caller.
func (c *Conn) Begin(ctx context.Context) error {
	s, err := c.openSession(ctx, true)
	if err != nil {
		return err
	}
	c.shared = s.shared
	c.use(s)
	return nil
}

// newSession is a session that is open, but that the node's calls do not use yet.
type newSession struct {
	id     files.Session
	shared bool
	began  time.Time
	// reclaimed is the reply to its Reclaim. It is nil if none was needed, or the name server has refused it.
	reclaimed *filespb.Reply
}

func (c *Conn) openSession(ctx context.Context, share bool) (newSession, error) {
	r := &filespb.Request{Op: &filespb.Request_OpenSession{OpenSession: &filespb.OpenNodeSession{Owner: c.cfg.Owner, SharesLocks: share}}}
	began := c.cfg.RT.LeaseNow()
	reply, _, err := c.server.Send(ctx, r)
	if err != nil {
		return newSession{}, err
	}
	_, err = c.finish(r, reply, nil)
	if err == syscall.EUSERS {
		err = errs.New(errs.TooLarge, "", "the file system has its most nodes already")
	}
	return newSession{id: files.Session(reply.Session), shared: reply.SharesLocks, began: began}, err
}

// openAfter opens a session, and reclaims the advisory locks of a former one, if it had any.
func (c *Conn) openAfter(ctx context.Context, former files.Session) (newSession, error) {
	for {
		s, err := c.openSession(ctx, c.shared)
		c.mu.Lock()
		r := &filespb.Reclaim{Former: uint64(former), Files: c.cfg.Lapsed()}
		c.mu.Unlock()
		if err != nil || len(r.Files) == 0 {
			return s, err
		}
		reply, _, err := c.server.Send(ctx, &filespb.Request{Session: uint64(s.id), Op: &filespb.Request_Reclaim{Reclaim: r}})
		switch {
		case reply.GetErrno() != 0: // The locks are lost.
			return s, nil
		case !reply.GetExpired():
			s.reclaimed = reply
			return s, err
		}
	}
}

// use makes s the node's current session.
func (c *Conn) use(s newSession) {
	c.RecordSession(s.id)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.session, c.former, c.renewedAt = s.id, 0, s.began
	c.cfg.Reclaimed(s.reclaimed.GetLockedFiles())
}

// RecordSession calls Config.RecordSession, if there is one.
func (c *Conn) RecordSession(session files.Session) {
	if c.cfg.RecordSession != nil {
		c.cfg.RecordSession(session)
	}
}

// expire handles the name server's answer that a session has ended.
func (c *Conn) expire(session files.Session) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.session == session {
		c.cfg.Log.Warn("the session with the name server has expired")
		c.loseSession(Expired())
	}
}

// loseSession records that the session has ended. The caller holds mu.
func (c *Conn) loseSession(why error) {
	c.session, c.former = 0, cmp.Or(c.session, c.former)
	c.cache.LoseSession()
	c.cfg.Lost(why)
}

// Close ends the session, after all tasks have ended. If that fails, the session expires instead.
func (c *Conn) Close(ctx context.Context) {
	if c.session == 0 || c.gone != nil {
		return
	}
	ctx, cancel := c.cfg.RT.WithTimeout(ctx, 2*attemptTimeout)
	defer cancel()
	_, _, _ = c.server.Send(ctx, closeSessionRequest(c.session))
}

func closeSessionRequest(session files.Session) *filespb.Request {
	return &filespb.Request{Session: uint64(session), Op: &filespb.Request_CloseSession{CloseSession: &filespb.CloseNodeSession{}}}
}
