package node

import (
	"context"
	"syscall"
	"time"

	"strake/internal/errs"
	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/files/nameclient"
)

func errExpired() error {
	return errs.New(errs.LeaseLost, "", "the node's session with the name server has expired").
		WithHint("the node was paused or cut off for 20 s; open the file again")
}

func (fs *FS) currentSession() files.Session {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return fs.session
}

// connect returns the session, and opens one if there is none.
func (fs *FS) connect(ctx context.Context) (files.Session, error) {
	if session := fs.currentSession(); session != 0 {
		return session, nil
	}
	if err := fs.connecting.Acquire(ctx); err != nil {
		return 0, err
	}
	defer fs.connecting.Release()
	if session := fs.currentSession(); session != 0 { // Another call has opened it meanwhile.
		return session, nil
	}
	reply, err := fs.openSession(ctx, fs.shared)
	return files.Session(reply.GetSession()), err
}

// openFirstSession also decides whether the node shares its locks. It does so only if every chunk server that may run the
// name server knows them, because the kernel cannot go back to its own locks while the file system is mounted.
func (fs *FS) openFirstSession(ctx context.Context, info *filespb.FileSystem) error {
	if before := fs.cfg.Predecessor; before != nil {
		return fs.continueSession(ctx, before)
	}
	share := AllowsSharedLocks(info)
	reply, err := fs.openSession(ctx, share)
	if share && errs.KindOf(err) == errs.Version { // The leader has taken an old server for a new one.
		reply, err = fs.openSession(ctx, false)
	}
	fs.shared = reply.GetSharesLocks()
	return err
}

// continueSession takes over a predecessor's session, or replaces it after a crash.
func (fs *FS) continueSession(ctx context.Context, before *Predecessor) error {
	fs.shared = before.SharedLocks
	var err error
	switch {
	case before.Suspended != nil:
		fs.resume(before.Suspended)
		for _, f := range fs.openFiles() {
			f.saveLog()
		}
		fs.recordSession(before.Suspended.Session)
	case len(before.Logs) > 0:
		err = fs.succeed(ctx, before)
	case before.Session != 0:
		err = fs.endSession(ctx, before.Session)
	}
	if err == nil {
		_, err = fs.connect(ctx)
	}
	return err
}

// endSession ends that of a process that has crashed. All nodes would otherwise wait for its locks
// until it expires. This also keeps a commit that was in flight at the crash from changing a file after
// the node has opened that again.
func (fs *FS) endSession(ctx context.Context, session files.Session) error {
	_, _, err := fs.send(ctx, closeSessionRequest(session))
	return err
}

// AllowsSharedLocks reports whether the servers let a new node of a file system share its locks.
func AllowsSharedLocks(info *filespb.FileSystem) bool {
	return info.Format >= files.LinksFormat || info.Format == files.FirstFormat && len(info.OldServers) == 0
}

func (fs *FS) openSession(ctx context.Context, share bool) (*filespb.Reply, error) {
	reply, err := fs.openUnrecordedSession(ctx, share)
	if err == nil {
		fs.recordSession(files.Session(reply.Session))
	}
	return reply, err
}

func (fs *FS) openUnrecordedSession(ctx context.Context, share bool) (*filespb.Reply, error) {
	r := &filespb.Request{Op: &filespb.Request_OpenSession{OpenSession: &filespb.OpenNodeSession{Owner: fs.cfg.Owner, SharesLocks: share}}}
	began := fs.cfg.RT.Now()
	reply, _, err := fs.send(ctx, r)
	if err != nil {
		return nil, err
	}
	_, err = fs.finish(r, reply, func(reply *filespb.Reply) { fs.session, fs.renewedAt = files.Session(reply.Session), began })
	if err == syscall.EUSERS {
		err = errs.New(errs.TooLarge, "", "the file system has its most nodes already")
	}
	return reply, err
}

func (fs *FS) recordSession(session files.Session) {
	if fs.cfg.RecordSession != nil {
		fs.cfg.RecordSession(session)
	}
}

// expire handles the name server's answer that a session has ended.
func (fs *FS) expire(session files.Session) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if fs.session == session {
		fs.cfg.Log.Warn("the session with the name server has expired")
		fs.loseSession(errExpired())
	}
}

// loseSession gives up the locks and the volumes, which the name server has taken back. The caller holds mu.
func (fs *FS) loseSession(why error) {
	fs.session = 0
	fs.volumes.LoseSession()
	clear(fs.recent)
	for _, f := range fs.files {
		removedByCache := f.locked && fs.cache // A cache removes the files that a session was writing.
		if removedByCache {
			f.fail(why)
		}
		f.locked = false
		if f.locks != nil {
			f.locks.lose()
		}
	}
	fs.findLosers()
	for _, f := range fs.files {
		if f.changed {
			f.interrupt(why)
			f.since = time.Time{} // Its commit is due, because other nodes can write it now.
		}
	}
}

// closeSession ends the session, after all tasks have ended. If that fails, the session expires instead.
func (fs *FS) closeSession(ctx context.Context) {
	if fs.session == 0 || fs.gone != nil {
		return
	}
	ctx, cancel := fs.cfg.RT.WithTimeout(ctx, 2*nameclient.AttemptTimeout)
	defer cancel()
	_, _, _ = fs.send(ctx, closeSessionRequest(fs.session))
}
