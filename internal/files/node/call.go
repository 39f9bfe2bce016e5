package node

import (
	"context"
	"errors"
	"syscall"
	"time"

	"strake/internal/errs"
	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/files/names"
	"strake/internal/task"
)

const (
	// attemptTimeout is how long a name server has before the node looks for another. After quickAttempts,
	// one that is gone has been replaced, and a slow one gets longAttempt.
	attemptTimeout = 2 * time.Second
	quickAttempts  = 6
	longAttempt    = 20 * time.Second
	// noticeAfter is how long a call waits before it is logged, and then again.
	noticeAfter, noticeEvery = 10 * time.Second, time.Minute
)

var retryDelay = task.Backoff{First: 10 * time.Millisecond, Max: 250 * time.Millisecond}

func errExpired() error {
	return errs.New(errs.LeaseLost, "", "the node's session with the name server has expired").
		WithHint("the node was paused or cut off for 20 s; open the file again")
}

// call runs an operation. If it succeeds, install gets the reply under mu, before any heartbeat can say that the node
// does not need what it grants. install may be nil.
func (fs *FS) call(ctx context.Context, r *filespb.Request, install func(*filespb.Reply)) (*filespb.Reply, error) {
	if fs.snapshot != nil {
		if !names.Reads(r) {
			return nil, syscall.EROFS
		}
		return fs.finish(r, fs.snapshot.Read(r), install)
	}
	if names.Numbered(r) {
		if err := fs.slots.Acquire(ctx); err != nil {
			return nil, err
		}
		fs.locked(func() {
			fs.numbered++
			r.Number, r.Slot, fs.free = fs.numbered, fs.free[len(fs.free)-1], fs.free[:len(fs.free)-1]
		})
		defer fs.slots.Release()
		defer fs.locked(func() { fs.free = append(fs.free, r.Slot) })
	}
	defer fs.mark()()
	for {
		var err error
		if r.Session, err = fs.connect(ctx); err != nil {
			return nil, err
		}
		began := fs.cfg.RT.Now()
		reply, repeated, err := fs.send(ctx, r)
		switch {
		case err != nil:
			return nil, err
		case !reply.Expired:
			fs.locked(func() { fs.directories.learn(r, reply, began) })
			return fs.finish(r, reply, install)
		}
		if fs.expire(r.Session); repeated && r.Number != 0 || r.GetCommit() != nil { // it may have been done, or needs what is lost
			return nil, errExpired()
		}
	}
}

// mark keeps heartbeats at the current clock until end is called.
func (fs *FS) mark() (end func()) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	clock := fs.clock
	fs.marks[clock]++
	return func() {
		fs.mu.Lock()
		defer fs.mu.Unlock()
		if fs.marks[clock]--; fs.marks[clock] == 0 {
			delete(fs.marks, clock)
		}
	}
}

func (fs *FS) finish(r *filespb.Request, reply *filespb.Reply, install func(*filespb.Reply)) (*filespb.Reply, error) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if reply.Clock >= fs.clock {
		fs.clock, fs.usage = reply.Clock, usageOf(reply)
	}
	switch {
	case syscall.Errno(reply.Errno) == syscall.ESTALE && inDirectory(r):
		return reply, syscall.ENOENT
	case reply.Errno != 0:
		return reply, syscall.Errno(reply.Errno)
	case install == nil:
	case r.Session != fs.session && !names.Reads(r):
		return nil, errExpired()
	default:
		install(reply)
	}
	return reply, nil
}

// inDirectory reports whether a request is about the names in a directory. If that directory no longer exists, the
// name server answers ESTALE, which released mounts rely on. Inode numbers are never reused, so ENOENT is true too.
func inDirectory(r *filespb.Request) bool {
	switch r.Op.(type) {
	case *filespb.Request_Lookup, *filespb.Request_List, *filespb.Request_Create, *filespb.Request_Remove, *filespb.Request_Rename:
		return true
	}
	return false
}

// connect returns the session, and opens one if there is none.
func (fs *FS) connect(ctx context.Context) (session uint64, _ error) {
	if fs.locked(func() { session = fs.session }); session != 0 {
		return session, nil
	}
	if err := fs.connecting.Acquire(ctx); err != nil {
		return 0, err
	}
	defer fs.connecting.Release()
	if fs.locked(func() { session = fs.session }); session != 0 {
		return session, nil
	}
	r := &filespb.Request{Op: &filespb.Request_OpenSession{OpenSession: &filespb.OpenNodeSession{Owner: fs.cfg.Owner}}}
	reply, _, err := fs.send(ctx, r)
	if err == nil {
		_, err = fs.finish(r, reply, func(reply *filespb.Reply) { fs.session = reply.Session })
	}
	if err == syscall.EUSERS {
		err = errs.New(errs.TooLarge, "", "the file system has its most nodes already")
	}
	return reply.GetSession(), err
}

// send delivers a request to the current name server, and reports whether that took several attempts.
func (fs *FS) send(ctx context.Context, r *filespb.Request) (reply *filespb.Reply, repeated bool, err error) {
	rt, timeouts := fs.cfg.RT, 0
	began, notice := rt.Now(), noticeAfter
	for try := 1; ; try++ {
		timeout := attemptTimeout
		if timeouts >= quickAttempts {
			timeout = longAttempt
		}
		attempt, cancel := rt.WithTimeout(ctx, timeout)
		reply, err = fs.attempt(attempt, r)
		cancel()
		switch kind := errs.KindOf(err); {
		case err == nil:
			return reply, try > 1, nil
		case kind == errs.Deadline:
			timeouts++
		case kind != errs.Unavailable && kind != errs.Overloaded && kind != errs.Canceled:
			return nil, false, err
		}
		if waited := rt.Now().Sub(began); waited > notice && r.GetHeartbeat() == nil {
			fs.cfg.Log.Warn("waiting for the name server", "for", waited.Round(time.Second), "err", err)
			notice = waited + noticeEvery
		}
		if rt.Sleep(ctx, retryDelay.Delay(try)) != nil {
			return nil, false, errs.New(errs.KindOf(ctx.Err()), "wait for the name server", "%v", err)
		}
		if err := fs.locate(ctx); err != nil {
			return nil, false, err
		}
	}
}

func (fs *FS) attempt(ctx context.Context, r *filespb.Request) (*filespb.Reply, error) {
	fs.mu.Lock()
	server, gone := fs.server, fs.gone
	fs.mu.Unlock()
	switch {
	case gone != nil:
		return nil, gone
	case server == nil:
		return nil, errs.New(errs.Unavailable, "", "the file system has no name server yet")
	}
	return fs.cfg.Cell.Call(ctx, server.Address, &filespb.Request{FileSystem: fs.id, Secret: server.Secret, Session: r.Session, Slot: r.Slot, Number: r.Number, Op: r.Op})
}

// locate asks the leader for the name server. Without an answer, the last one stays. It fails if the node is new, and none can start.
func (fs *FS) locate(ctx context.Context) error {
	ctx, cancel := fs.cfg.RT.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	info, err := fs.cfg.Cell.Meta().GetFileSystem(ctx, &filespb.GetFileSystemRequest{Id: fs.id})
	fs.mu.Lock()
	defer fs.mu.Unlock()
	switch kind := errs.KindOf(err); {
	case kind == errs.NotFound || kind == errs.PermissionDenied:
		fs.gone = errs.Wrap(err, "file system %s is gone", fs.cfg.Name)
		fs.loseSession(fs.gone)
	case err == nil && info.IndexDamage != "" && fs.clock == 0: // a node that has been served waits for a recovery
		return files.IndexDamaged(fs.cfg.Name.String(), errors.New(info.IndexDamage))
	case err == nil && info.Server != nil:
		fs.server = info.Server
	}
	return nil
}

// expire handles the end of a session.
func (fs *FS) expire(session uint64) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if fs.session == session {
		fs.cfg.Log.Warn("the session with the name server has expired")
		fs.loseSession(errExpired())
	}
}

// loseSession gives up the locks and the volumes. The caller holds mu.
func (fs *FS) loseSession(why error) {
	fs.session, fs.abandoned, fs.discarded = 0, nil, nil
	clear(fs.recent)
	for _, f := range fs.files {
		if f.changed || f.locked && fs.cache {
			f.fail(why)
		}
		f.locked = false
	}
	for _, v := range fs.own {
		v.lost = true
	}
}
