package node

import (
	"maps"
	"time"

	"strake/internal/errs"
	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/task"
)

const (
	heartbeatInterval = 500 * time.Millisecond
	// heartbeatGap is the least time between heartbeats. Each close of a written file asks for one.
	heartbeatGap = 50 * time.Millisecond
	// sessionDoubt is half the time without a heartbeat after which a session ends.
	sessionDoubt = 10 * time.Second
	// commitAge is how long changes stay uncommitted, except in a cache.
	commitAge        = 5 * time.Second
	maintainInterval = time.Second
)

// heartbeats is the task that keeps the session alive. Each heartbeat lists all that the node still needs, so the
// name server takes back the rest, and a lost heartbeat costs only time.
func (fs *FS) heartbeats() {
	for fs.cfg.RT.Sleep(fs.ctx, heartbeatGap) == nil {
		task.WaitFor(fs.ctx, fs.cfg.RT, fs.wake, heartbeatInterval-heartbeatGap)
		if err := fs.heartbeat(); errs.KindOf(err) == errs.NotFound {
			fs.cfg.Log.Error("the file system was removed", "err", err)
			return
		}
	}
}

func (fs *FS) heartbeat() error {
	if _, err := fs.connect(fs.ctx); err != nil {
		return err
	}
	session, beat := fs.needs()
	began := fs.cfg.RT.Now()
	r := &filespb.Request{Session: uint64(session), Op: &filespb.Request_Heartbeat{Heartbeat: beat}}
	reply, _, err := fs.send(fs.ctx, r)
	if err != nil || session == 0 { // Another call has found the session expired since connect.
		return err
	}
	if reply.Expired {
		fs.expire(session)
		return nil
	}
	_, err = fs.finish(r, reply, func(reply *filespb.Reply) {
		fs.renewedAt = began
		fs.volumes.Reported(beat)
		if len(reply.Ranges) > 0 {
			fs.volumes.StartDiscarding(fs.ctx, reply.Ranges, fs.wake)
		}
	})
	return err
}

// needs returns a heartbeat, and the session that it belongs to.
func (fs *FS) needs() (files.Session, *filespb.NodeHeartbeat) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	seen := fs.clock
	for clock := range fs.marks {
		seen = min(seen, clock)
	}
	fs.forgetOldReplies(seen)
	beat := &filespb.NodeHeartbeat{Seen: uint64(seen)}
	fs.volumes.Report(beat)
	for inode, f := range fs.files {
		beat.Open = append(beat.Open, uint64(inode), uint64(f.attr.Version))
		f.listPageVersions(beat)
		if f.locked {
			beat.Locks = append(beat.Locks, uint64(inode))
		}
	}
	for inode, lookup := range fs.recent { // An open may still use these extents.
		beat.Open = append(beat.Open, uint64(inode), lookup.reply.Attr.Version)
	}
	return fs.session, beat
}

// forgetOldReplies drops the lookups that are too old for an open, and the commits that every call in flight has seen.
// The caller holds mu.
func (fs *FS) forgetOldReplies(seen files.Clock) {
	now := fs.cfg.RT.Now()
	maps.DeleteFunc(fs.recent, func(_ files.Inode, l lookedUp) bool { return now.Sub(l.at) > recentAge })
	maps.DeleteFunc(fs.committed, func(_ files.Inode, a Attr) bool { return a.Version <= seen })
}

// maintain is the task that commits old changes, tidies the tables of locks and the records of cached pages,
// and gives up idle volumes and memory.
func (fs *FS) maintain() {
	for fs.cfg.RT.Sleep(fs.ctx, maintainInterval) == nil {
		fs.mu.Lock()
		now := fs.cfg.RT.Now()
		for _, f := range sortedValues(fs.files) {
			if f.changed && !f.maintaining && now.Sub(f.since) >= commitAge {
				f.maintaining = fs.tasks.Go(f.maintain)
			}
			if f.locks != nil {
				f.locks.maintain(now)
			}
			f.pages.Expire(now)
		}
		fs.volumes.CloseIdle(now)
		fs.flights.Trim()
		fs.mu.Unlock()
	}
}
