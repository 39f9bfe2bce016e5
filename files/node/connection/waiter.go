package connection

import (
	"context"
	"syscall"
	"time"

	"strake/files"
	"strake/proto/filespb"
)

// LockWait is how long an open waits for a node that is alive and keeps a file's write lock. That covers the time
// from its close to its next heartbeat.
const LockWait = 2 * time.Second

// maxRetryDelay is the maximum delay between two attempts.
const maxRetryDelay = 50 * time.Millisecond

// LockWaiter paces the attempts to get a lock that another node has.
type LockWaiter struct {
	cfg    *Config
	tries  int
	since  files.Clock // the clock at which the holder took the lock
	until  time.Time   // when to stop waiting for that holder
	logged bool
}

// LockWaiter returns a LockWaiter for a new wait.
func (c *Conn) LockWaiter() LockWaiter { return LockWaiter{cfg: &c.cfg} }

// Pause waits before the next attempt. It fails with EBUSY once one holder has kept the lock for LockWait, and
// logs that with the given attributes. An unresponsive holder is waited for until its session ends.
func (w *LockWaiter) Pause(ctx context.Context, holder *filespb.LockHolder, logged ...any) error {
	rt := w.cfg.RT
	now := rt.Now()
	w.tries++
	since := files.Clock(holder.GetSince())
	newHolder := w.tries == 1 || since != w.since
	switch {
	case newHolder || holder.GetSilent():
		w.since, w.until = since, now.Add(LockWait)
	case now.After(w.until):
		w.cfg.Log.Warn("a file is open for writing on another node", append(logged, "node", holder.GetOwner())...)
		return syscall.EBUSY
	}
	return rt.Sleep(ctx, min(RetryDelay.Delay(w.tries), maxRetryDelay))
}

// Queued logs a wait for a write lease once, if the holder has stopped answering.
func (w *LockWaiter) Queued(holder *filespb.LockHolder, inode files.Inode) {
	if holder.GetSilent() && !w.logged {
		w.logged = true
		w.cfg.Log.Warn("a write waits for the session of an unresponsive node to end", "inode", inode, "node", holder.Owner)
	}
}
