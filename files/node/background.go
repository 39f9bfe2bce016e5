package node

import (
	"context"
	"time"

	"strake/files"
	"strake/internal/errs"
	"strake/internal/task"
	"strake/proto/filespb"
)

const (
	heartbeatInterval = 500 * time.Millisecond
	// heartbeatGap is the minimum time between heartbeats. Each close of a written file requests an early
	// heartbeat.
	heartbeatGap     = 50 * time.Millisecond
	maintainInterval = time.Second
)

// heartbeats is the task that keeps the session alive. Each heartbeat lists everything that the node still
// needs, so the name server reclaims the rest, and a lost heartbeat costs only time.
func (fs *FS) heartbeats() {
	for fs.cfg.RT.Sleep(fs.tasks.Context(), heartbeatGap) == nil {
		task.WaitFor(fs.tasks.Context(), fs.cfg.RT, fs.wake, heartbeatInterval-heartbeatGap)
		if err := fs.conn.Heartbeat(fs.tasks.Context(), fs.listNeeds, fs.heartbeatArrived); errs.KindOf(err) == errs.NotFound {
			fs.cfg.Log.Error("the file system was removed", "err", err)
			return
		}
		_ = fs.open.ReportGrowth(fs.tasks.Context()) // It is repeated after the next heartbeat.
	}
}

// listNeeds adds what the node still needs to a heartbeat. The caller holds mu.
func (fs *FS) listNeeds(beat *filespb.NodeHeartbeat) {
	fs.volumes.Report(beat)
	fs.open.Report(beat)
}

// heartbeatArrived handles the reply to a heartbeat. The caller holds mu.
func (fs *FS) heartbeatArrived(beat *filespb.NodeHeartbeat, reply *filespb.Reply) {
	fs.volumes.Reported(beat)
	fs.open.NoteNameless(reply.Nameless)
	if len(reply.Ranges) > 0 {
		fs.volumes.StartDiscarding(fs.tasks.Context(), reply.Ranges, fs.wake)
	}
}

// loseSession drops the locks and the volumes, which the name server has revoked. The caller holds mu.
func (fs *FS) loseSession(why error) {
	fs.volumes.LoseSession()
	fs.open.LoseSession(why)
}

// maintain is the task that commits old changes, prunes the tables of locks and the records of cached
// pages, and releases idle volumes and memory.
func (fs *FS) maintain() {
	for fs.cfg.RT.Sleep(fs.tasks.Context(), maintainInterval) == nil {
		fs.mu.Lock()
		now := fs.cfg.RT.Now()
		fs.open.Maintain(now)
		fs.volumes.CloseIdle(now)
		fs.flights.Trim()
		fs.conn.TrimNames()
		fs.blocks.Trim(now)
		fs.mu.Unlock()
	}
}

// watch is the task that receives the recalls of write leases and delegations that other nodes have requested.
func (fs *FS) watch() {
	for fs.tasks.Context().Err() == nil && !fs.Removed() {
		reply, err := fs.conn.Watch(fs.tasks.Context())
		if err != nil {
			_ = fs.cfg.RT.Sleep(fs.tasks.Context(), heartbeatInterval) // The heartbeats get the same error, and handle it.
			continue
		}
		fs.mu.Lock()
		for _, wanted := range reply.Wanted {
			if wanted.Claim {
				fs.open.DelegationRecalled(files.Inode(wanted.Inode))
			} else {
				fs.open.LeaseRecalled(files.Inode(wanted.Inode), files.Clock(wanted.Since))
			}
		}
		fs.mu.Unlock()
	}
}

// FollowChanges calls seen periodically with the changes that other nodes have made since the last call, until
// ctx ends or the node is closed. A node that continues another process begins with all changes.
// seen gets nil if the name server cannot report the changes.
func (fs *FS) FollowChanges(ctx context.Context, interval time.Duration, seen func(*filespb.Changes)) {
	var after files.Clock
	if fs.cfg.Predecessor == nil {
		after = files.Clock(fs.conn.CurrentSession()) // A session's number is the clock at which it was opened.
	}
	fs.tasks.Go(func() {
		for fs.cfg.RT.Sleep(fs.tasks.Context(), interval) == nil && ctx.Err() == nil {
			changes, until, err := fs.conn.Changes(fs.tasks.Context(), after)
			if err == nil { // Otherwise the heartbeats get the same error.
				after = until
			}
			seen(changes)
		}
	})
}
