package connection

import (
	"context"
	"syscall"
	"time"

	"strake/internal/errs"
	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/files/nameclient"
)

// sessionDoubt is half the time without a heartbeat after which a session ends.
const sessionDoubt = 10 * time.Second

// Expired returns the error of an operation that needs a session which has ended.
func Expired() error {
	return errs.New(errs.LeaseLost, "", "the node's session with the name server has expired").
		WithHint("the node was paused or cut off for 20 s; open the file again")
}

// Session returns the session, or 0 while there is none. The caller holds mu.
func (c *Conn) Session() files.Session { return c.session }

// MayHaveExpired reports whether the session has not been renewed for long. The caller holds mu.
func (c *Conn) MayHaveExpired() bool { return c.cfg.RT.Now().Sub(c.renewedAt) > sessionDoubt }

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
	reply, err := c.openSession(ctx, c.shared)
	return files.Session(reply.GetSession()), err
}

// Begin opens the first session, and decides whether the node shares its locks. It does so only if every chunk server that may run the
// name server knows them, because the kernel cannot go back to its own locks while the file system is mounted.
func (c *Conn) Begin(ctx context.Context, info *filespb.FileSystem) error {
	share := AllowsSharedLocks(info)
	reply, err := c.openSession(ctx, share)
	if share && errs.KindOf(err) == errs.Version { // The leader has taken an old server for a new one.
		reply, err = c.openSession(ctx, false)
	}
	c.shared = reply.GetSharesLocks()
	return err
}

// AllowsSharedLocks reports whether the servers let a new node of a file system share its locks.
func AllowsSharedLocks(info *filespb.FileSystem) bool {
	return info.Format >= files.LinksFormat || info.Format == files.FirstFormat && len(info.OldServers) == 0
}

func (c *Conn) openSession(ctx context.Context, share bool) (*filespb.Reply, error) {
	reply, err := c.openUnrecordedSession(ctx, share)
	if err == nil {
		c.RecordSession(files.Session(reply.Session))
	}
	return reply, err
}

func (c *Conn) openUnrecordedSession(ctx context.Context, share bool) (*filespb.Reply, error) {
	r := &filespb.Request{Op: &filespb.Request_OpenSession{OpenSession: &filespb.OpenNodeSession{Owner: c.cfg.Owner, SharesLocks: share}}}
	began := c.cfg.RT.Now()
	reply, _, err := c.send(ctx, r)
	if err != nil {
		return nil, err
	}
	_, err = c.finish(r, reply, func(reply *filespb.Reply) { c.session, c.renewedAt = files.Session(reply.Session), began })
	if err == syscall.EUSERS {
		err = errs.New(errs.TooLarge, "", "the file system has its most nodes already")
	}
	return reply, err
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
	c.session = 0
	c.cfg.Lost(why)
}

// Close ends the session, after all tasks have ended. If that fails, the session expires instead.
func (c *Conn) Close(ctx context.Context) {
	if c.session == 0 || c.gone != nil {
		return
	}
	ctx, cancel := c.cfg.RT.WithTimeout(ctx, 2*nameclient.AttemptTimeout)
	defer cancel()
	_, _, _ = c.send(ctx, closeSessionRequest(c.session))
}

func closeSessionRequest(session files.Session) *filespb.Request {
	return &filespb.Request{Session: uint64(session), Op: &filespb.Request_CloseSession{CloseSession: &filespb.CloseNodeSession{}}}
}
