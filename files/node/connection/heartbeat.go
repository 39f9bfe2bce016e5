package connection

import (
	"context"
	"syscall"

	"strake/files"
	"strake/proto/filespb"
)

// Heartbeat renews the session. list adds everything that the node still needs, and arrived gets the reply.
// Both run under mu.
func (c *Conn) Heartbeat(ctx context.Context, list func(*filespb.NodeHeartbeat), arrived func(*filespb.NodeHeartbeat, *filespb.Reply)) error {
	if _, err := c.Connect(ctx); err != nil {
		return err
	}
	session, beat := c.buildHeartbeat(list)
	began := c.cfg.RT.LeaseNow()
	r := &filespb.Request{Session: uint64(session), Op: &filespb.Request_Heartbeat{Heartbeat: beat}}
	reply, _, err := c.server.Send(ctx, r)
	if err != nil || session == 0 { // Another call has found the session expired since connect.
		return err
	}
	if reply.Expired {
		c.expire(session)
		return nil
	}
	_, err = c.finish(r, reply, func(reply *filespb.Reply) {
		c.renewedAt = began
		arrived(beat, reply)
	})
	return err
}

// buildHeartbeat returns a new heartbeat, and the session that it belongs to.
func (c *Conn) buildHeartbeat(list func(*filespb.NodeHeartbeat)) (files.Session, *filespb.NodeHeartbeat) {
	c.mu.Lock()
	defer c.mu.Unlock()
	seen := c.clock
	for clock := range c.marks {
		seen = min(seen, clock)
	}
	beat := &filespb.NodeHeartbeat{Seen: uint64(seen)}
	list(beat)
	return c.session, beat
}

// Mark pins the index clock that heartbeats report as seen: it does not advance past its current value
// until Unmark. A reply in flight may grant a lock or list extents, and a heartbeat with a later clock that
// omits them would let the name server reclaim them.
func (c *Conn) Mark() files.Clock {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.marks[c.clock]++
	return c.clock
}

// MarkAgain adds a reference to an existing mark, which then needs one more Unmark. The caller holds mu.
func (c *Conn) MarkAgain(clock files.Clock) { c.marks[clock]++ }

// Unmark ends a mark.
func (c *Conn) Unmark(clock files.Clock) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.marks[clock]--
	if c.marks[clock] == 0 {
		delete(c.marks, clock)
	}
}

// Watch waits until the name server recalls something from this node, or until its long poll times out. It
// drops the cached names that the name server recalls, and the next Watch confirms the drop.
func (c *Conn) Watch(ctx context.Context) (*filespb.Reply, error) {
	c.mu.Lock()
	r := &filespb.Request{Session: uint64(c.session), Cache: c.cache.Dropped(), Op: &filespb.Request_Watch{Watch: &filespb.Watch{}}}
	c.mu.Unlock()
	reply, _, err := c.server.Send(ctx, r)
	if err != nil {
		return nil, err
	}
	if reply.Errno != 0 {
		return nil, syscall.Errno(reply.Errno)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if files.Session(r.Session) == c.session {
		c.cache.Recall(reply, c.cfg.RT.LeaseNow())
	}
	return reply, nil
}

// Changes returns what other nodes have changed after a clock, and the clock up to which that is complete.
func (c *Conn) Changes(ctx context.Context, after files.Clock) (*filespb.Changes, files.Clock, error) {
	session, err := c.Connect(ctx)
	if err != nil {
		return nil, 0, err
	}
	r := &filespb.Request{Session: uint64(session), Op: &filespb.Request_GetChanges{GetChanges: &filespb.GetChanges{After: uint64(after)}}}
	reply, _, err := c.server.Send(ctx, r)
	return reply.GetChanges(), files.Clock(reply.GetClock()), err
}
