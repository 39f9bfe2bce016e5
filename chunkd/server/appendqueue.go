package server

import (
	"sync"

	"strake/proto/frame"
)

const (
	// maxLargeAppends is how many large appends of one connection may be in flight at once.
	maxLargeAppends = 8
	// smallAppend is the longest payload that the store keeps in memory rather than writing it at once.
	smallAppend = 64 << 10
)

// appendQueue queues a connection's appends that are large or go to a slow or busy device, so that they do
// not block its other requests. While it is active, later appends and syncs join it too, to keep their
// order (I4 in doc.go). The connection's goroutine pushes requests. One worker goroutine pops them, and
// exits when the queue is empty. Each request holds one of the connection's request slots, which bounds the
// queue.
//
// Large appends run concurrently, each on a goroutine, because a write to a sparse file may block while it
// allocates. A small append, a sync, and the reply or sync of a large append all wait until every earlier
// append is stored.
type appendQueue struct {
	mu    sync.Mutex
	queue []*request // guarded by mu
	busy  bool       // guarded by mu: the worker is running
	large int        // guarded by mu: large appends that have left the queue and are not yet stored

	// Only the worker uses these.
	window [maxLargeAppends]chan struct{} // one per recent large append; closed once it and all earlier appends are stored
	newest int                            // index in window
}

// active reports whether a request is queued or being stored. Only the connection's goroutine calls active
// and push, so a false result stays valid until that goroutine pushes.
func (l *appendQueue) active() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.busy || l.large > 0
}

// push queues a request and reports whether the caller must start the worker.
func (l *appendQueue) push(r *request) (start bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queue = append(l.queue, r)
	start, l.busy = !l.busy, true
	return start
}

// pop removes the first request. If it returns nil, the worker must exit.
func (l *appendQueue) pop() *request {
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

// enqueue hands the current request over to the append queue.
func (c *conn) enqueue() error {
	r, err := c.handOver()
	if err != nil {
		c.release(c.current)
		return err
	}
	if c.appends.push(r) {
		c.jobs.Go(c.runAppendQueue)
	}
	return nil
}

// runAppendQueue serves the append queue until it is empty.
func (c *conn) runAppendQueue() {
	l := &c.appends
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

// storeLarge starts a large append, once fewer than maxLargeAppends are in flight.
func (c *conn) storeLarge(r *request) {
	l := &c.appends
	previous, done := l.window[l.newest], make(chan struct{})
	l.newest = (l.newest + 1) % maxLargeAppends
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

func (l *appendQueue) countLarge(delta int) {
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

// stored answers a queued append, or starts its sync.
func (c *conn) stored(r *request, err error) {
	if err == nil && r.Flags&frame.Durable != 0 {
		c.runAsync(r, (*conn).serveSync)
		return
	}
	c.complete(r, func(c *conn, r *request, out *batch) { c.finish(r, out, nil, err) })
}
