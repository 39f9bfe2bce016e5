package server

import (
	"sync"

	"strake/proto/frame"
)

const (
	// laneWidth is how many large appends of one connection may be in flight at once.
	laneWidth = 8
	// smallAppend is the longest payload that the store keeps in memory rather than writing it at once.
	smallAppend = 64 << 10
)

// lane is where a connection's appends go if they are large or their device is slow, so that they
// hold up nothing else. Syncs that come after them go through it too. The connection's goroutine
// puts requests in; one goroutine, which lives while there are any, takes them out. Each holds one
// of the connection's slots, which bounds the queue.
//
// Large appends overlap, each on a goroutine, because a write to a sparse file may block while it
// allocates. Everything else waits for all that came before it, and so does the reply or the sync
// of a large append.
type lane struct {
	mu    sync.Mutex
	queue []*request // guarded by mu
	busy  bool       // guarded by mu: the goroutine lives
	large int        // guarded by mu: large appends that have left the queue and are not yet stored

	// These belong to the goroutine.
	window [laneWidth]chan struct{} // of the last large appends; closed once it and all before it are stored
	newest int                      // index in window
}

// active tells whether a request is in the lane. Only the connection's goroutine
// asks, and only it puts requests in.
func (l *lane) active() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.busy || l.large > 0
}

// push appends a request; start tells the caller to start the goroutine.
func (l *lane) push(r *request) (start bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queue = append(l.queue, r)
	start, l.busy = !l.busy, true
	return start
}

// pop takes the first request; nil ends the goroutine.
func (l *lane) pop() *request {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.queue) == 0 {
		l.queue, l.busy = nil, false
		return nil
	}
	r := l.queue[0]
	l.queue[0], l.queue = nil, l.queue[1:]
	return r
}

// enlist puts the current request into the lane.
func (c *conn) enqueue() error {
	r, err := c.handOver()
	if err != nil {
		c.release(c.current)
		return err
	}
	if c.lane.push(r) {
		c.jobs.Go(c.runLane)
	}
	return nil
}

// runLane serves the lane until it is empty.
func (c *conn) runLane() {
	l := &c.lane
	for r := l.pop(); r != nil; r = l.pop() {
		if r.Payload > smallAppend {
			c.storeLarge(r)
			continue
		}
		await(l.window[l.newest])
		if r.Kind == frame.Sync {
			c.runAsync(r, (*conn).serveSync)
		} else {
			c.stored(r, c.store(r))
		}
	}
}

// storeLarge starts a large append, once fewer than laneWidth are in flight.
func (c *conn) storeLarge(r *request) {
	l := &c.lane
	previous, done := l.window[l.newest], make(chan struct{})
	l.newest = (l.newest + 1) % laneWidth
	await(l.window[l.newest])
	l.window[l.newest] = done
	l.countLarge(1)
	c.jobs.Go(func() {
		err := c.store(r)
		await(previous)
		close(done)
		l.countLarge(-1)
		c.stored(r, err)
	})
}

func (l *lane) countLarge(delta int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.large += delta
}

// await waits for a channel of the window, if there is one.
func await(done chan struct{}) {
	if done != nil {
		<-done
	}
}

// stored answers an append of the lane, or starts its sync.
func (c *conn) stored(r *request, err error) {
	if err == nil && r.Flags&frame.Durable != 0 {
		c.runAsync(r, (*conn).serveSync)
		return
	}
	c.complete(r, func(c *conn, r *request, out *batch) { c.finish(r, out, nil, err) })
}
