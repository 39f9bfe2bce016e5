package node

import (
	"maps"
	"slices"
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
	// maxReported bounds the abandoned ranges of one heartbeat.
	maxReported = 16384
	// commitAge is how long changes stay uncommitted, except in a cache.
	commitAge        = 5 * time.Second
	maintainInterval = time.Second
)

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
	r := fs.needs()
	reply, _, err := fs.send(fs.ctx, r)
	if err != nil || r.Session == 0 {
		return err
	}
	if reply.Expired {
		fs.expire(r.Session)
		return nil
	}
	_, err = fs.finish(r, reply, func(reply *filespb.Reply) {
		beat := r.GetHeartbeat()
		fs.abandoned, fs.discarded = fs.abandoned[len(beat.Abandoned):], fs.discarded[len(beat.Discarded):]
		if len(reply.Ranges) > 0 {
			fs.startDiscarding(reply.Ranges)
		}
	})
	return err
}

// needs returns a heartbeat.
func (fs *FS) needs() *filespb.Request {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	beat := &filespb.NodeHeartbeat{Seen: fs.clock, Volumes: slices.Sorted(maps.Keys(fs.own)), WantsGarbage: !fs.discarding,
		Abandoned: slices.Clone(fs.abandoned[:min(len(fs.abandoned), maxReported)]), Discarded: slices.Clone(fs.discarded)}
	for clock := range fs.marks {
		beat.Seen = min(beat.Seen, clock)
	}
	maps.DeleteFunc(fs.committed, func(_ uint64, a Attr) bool { return a.Version <= beat.Seen })
	for inode, f := range fs.files {
		if beat.Open = append(beat.Open, inode, f.attr.Version); f.locked {
			beat.Locks = append(beat.Locks, inode)
		}
	}
	now := fs.cfg.RT.Now()
	maps.DeleteFunc(fs.recent, func(_ uint64, l lookedUp) bool { return now.Sub(l.at) > recentAge })
	for inode, l := range fs.recent {
		beat.Open = append(beat.Open, inode, l.reply.Attr.Version)
	}
	return &filespb.Request{Session: fs.session, Op: &filespb.Request_Heartbeat{Heartbeat: beat}}
}

// startDiscarding discards garbage of one volume in the background. The caller holds mu.
func (fs *FS) startDiscarding(ranges []*filespb.Range) {
	v, session := fs.own[ranges[0].Volume], fs.session
	if v == nil || !v.usable() {
		return
	}
	v.users++
	fs.discarding = true
	fs.tasks.Go(func() {
		err := files.Discard(fs.ctx, fs.cfg.RT, v.handle, ranges)
		fs.mu.Lock()
		defer fs.mu.Unlock()
		v.users--
		if fs.discarding = false; err == nil && fs.session == session { // after an error, the name server sends them again
			fs.discarded = append(fs.discarded, ranges...)
			task.Notify(fs.wake)
		}
	})
}

// maintain commits old changes, and closes idle volumes.
func (fs *FS) maintain() {
	for fs.cfg.RT.Sleep(fs.ctx, maintainInterval) == nil {
		fs.locked(func() {
			now := fs.cfg.RT.Now()
			for _, f := range sortedValues(fs.files) {
				if f.changed && !f.maintaining && now.Sub(f.since) >= commitAge {
					f.maintaining = fs.tasks.Go(f.maintain)
				}
			}
			fs.closeIdleVolumes(now)
		})
	}
}
