package reader

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"time"

	"strake/client/internal/peers"
	"strake/client/internal/peers/lateness"
	"strake/client/internal/reader/read"
	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/plantedbug"
	"strake/internal/poison"
	"strake/internal/task"
	"strake/proto/blocksum"
	"strake/proto/frame"
	"strake/proto/transport"
)

// overloadBackoff spaces the retries of a request that a server refuses as overloaded.
// After the last one, the read uses other shards.
var overloadBackoff = task.Backoff{First: 2 * time.Millisecond, Tries: 5}

// batchThreshold is the number of concurrent reads from which their requests share system calls. Only
// reads of one class count, so that a lone inference read never waits for training reads.
const batchThreshold = 8

// shardCall is one request of a fetcher. Each time it is sent, it is handed back exactly once: by its connection, or by
// the code that failed to submit it.
type shardCall struct {
	transport.Call
	f       *fetcher
	id      int
	req     *read.Request
	to      peers.Target
	own     []byte // receives a degraded request's bytes; a part of scratch
	scratch []byte // kept for reuse
	body    frame.ReadBody

	// Owned by the reading goroutine.
	segment  *session.Segment  // the placement by which it was sent
	revision blocksum.Revision // the shard's revision, from the reply
	sentAt   time.Time
	lateAt   time.Time
	retries  int                // after Overloaded
	late     bool               // it has been hedged
	answered bool               // fetcher.take has returned it
	stop     context.CancelFunc // ends a background wait for a connection

	mu       sync.Mutex
	conn     transport.Conn // guarded by mu: where it was submitted; nil before
	canceled bool           // guarded by mu; written only by the reading goroutine
}

func newShardCall() *shardCall {
	c := &shardCall{}
	c.Done = func(*transport.Call) { c.handBack() }
	return c
}

// send sends a request, which is one of n actions. The reply, or the failure to send it,
// arrives as a finished call.
func (f *fetcher) send(ctx context.Context, r *read.Request, n int) {
	c, s, rd := f.newCall(r), f.segment(r.Segment), f.reader
	if int(r.Shard) >= len(s.Shards) {
		c.fail(errs.New(errs.Unavailable, "", "segment %d has no placement of shard %d", r.Segment, r.Shard))
		return
	}
	c.segment, c.sentAt = s, f.rt.Now()
	c.to = peers.Target{Server: s.Shards[r.Shard].Server, Segment: r.Segment, Device: s.Shards[r.Shard].Device}
	c.body = frame.ReadBody{Shard: s.Ref(r.Shard), Ranges: r.Ranges}
	if plantedbug.Is(plantedbug.ShiftedReply) && r.Ranges[0].Offset > 0 {
		c.body.Ranges = slices.Clone(r.Ranges)
		c.body.Ranges[0].Offset -= layout.BlockSize
	}
	c.Meta = c.body.AppendTo(c.Meta[:0])
	c.Request = frame.Request{Kind: frame.Read, Class: f.class, Tenant: rd.Tenant, Job: rd.Job, Sums: true}
	if deadline, ok := ctx.Deadline(); ok {
		c.Request.Deadline = max(deadline.Sub(c.sentAt), time.Microsecond)
	}
	if s.Volume == rd.ID { // an ancestor's segments are fenced by the ancestor's epochs
		c.Request.Epoch = rd.Epoch
	}
	if r.Headers {
		c.Request.Flags |= frame.Headers
	}
	c.Into = c.Into[:0]
	if r.Degraded() {
		c.scratch = slices.Grow(c.scratch[:0], r.Bytes())
		c.own = c.scratch[:r.Bytes()]
		c.Into = append(c.Into, c.own)
		f.extra++
		rd.Stats.ExtraRequests.Add(1)
		rd.Stats.ExtraBytes.Add(uint64(r.Bytes()))
	}
	rd.Stats.ShardRequests.Add(1)
	for _, g := range r.Scatter {
		c.Into = f.dest.slice(c.Into, int(g.Offset), g.Length)
	}
	if !r.Degraded() {
		f.peers.Health.Earn(r.Bytes())
	}
	c.lateAt = c.sentAt.Add(lateness.MinLate)
	f.submit(ctx, c, n)
}

// newCall returns a call for a request. A request that is sent again gets a new one.
func (f *fetcher) newCall(r *read.Request) *shardCall {
	for len(f.sent) <= r.ID {
		f.sent = append(f.sent, nil)
	}
	c := f.calls.Get().(*shardCall)
	c.f, c.id, c.req, c.own, c.Err, c.Reply = f, r.ID, r, nil, nil, frame.Reply{}
	c.conn, c.canceled, c.stop = nil, false, nil
	c.retries, c.late, c.answered = 0, false, false
	f.sent[r.ID] = c
	f.inFlight++
	return c
}

// submit sends a call now if its connection is open and has room, and otherwise in the
// background. If it is one of several actions or of many reads, it waits for flush, so that
// requests to one server share a system call.
func (f *fetcher) submit(ctx context.Context, c *shardCall, actions int) {
	conn := f.peers.ForRead(c.to.Server, peers.LaneOf(&c.Request), c.req.Bytes())
	flusher, canCork := conn.(transport.Flusher)
	cork := canCork && (actions > 1 || f.batching)
	alone := !cork && actions == 1 && f.inFlight == 1
	c.Inline, c.Corked = alone, cork
	switch {
	case conn == nil || c.try(conn) != nil:
		f.submitLater(ctx, c, 0)
	case alone:
		f.inline = conn
	case cork && !slices.Contains(f.corked, flusher):
		f.corked = append(f.corked, flusher)
	}
}

// flush writes the requests that submit has queued. Replies arrive in batches, and each
// starts another read. So when batching, it first lets the other runnable goroutines queue theirs.
func (f *fetcher) flush() {
	if f.batching && len(f.corked) == 1 {
		runtime.Gosched()
	}
	for _, conn := range f.corked {
		conn.Flush()
	}
	clear(f.corked)
	f.corked = f.corked[:0]
}

// submitLater sends a call in the background, after a delay.
func (f *fetcher) submitLater(ctx context.Context, c *shardCall, delay time.Duration) {
	s, to, bytes := f.Shared, c.to, c.req.Bytes()
	ctx, cancel := context.WithCancel(ctx)
	c.Inline, c.Corked, c.stop = false, false, cancel
	started := s.peers.Go(func() {
		defer cancel()
		if delay > 0 {
			_ = s.rt.Sleep(ctx, delay) // if the call was canceled, try says so
		}
		if err := s.peers.DeliverRead(ctx, to, peers.LaneOf(&c.Request), bytes, c.try); err != nil {
			c.fail(err)
		}
	})
	if !started {
		cancel()
		c.fail(errs.New(errs.Closed, "", "the cell is closed"))
	}
}

// resend retries a call that the server refused as overloaded.
func (f *fetcher) resend(ctx context.Context, c *shardCall) {
	c.mu.Lock()
	c.conn = nil
	c.mu.Unlock()
	c.Err, c.answered = nil, false
	c.retries++
	f.inFlight++
	f.submitLater(ctx, c, overloadBackoff.Delay(c.retries))
}

// try submits the call unless it has been canceled.
func (c *shardCall) try(conn transport.Conn) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.canceled {
		return errs.New(errs.Canceled, "", "no longer needed")
	}
	if err := c.f.peers.Send(conn, c.to.Segment, &c.Call); err != nil {
		return err
	}
	c.conn = conn
	return nil
}

// disconnected reports whether the connection that carried a finished call has failed.
func (c *shardCall) disconnected() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.conn != nil && c.conn.Err() != nil
}

// cancel cancels a request. When it returns, the request's buffers are no longer in use.
func (f *fetcher) cancel(ctx context.Context, id int) {
	c := f.sent[id]
	c.mu.Lock()
	c.canceled = true
	conn := c.conn
	c.mu.Unlock()
	if conn != nil {
		conn.Cancel(&c.Call)
	} else if c.stop != nil {
		c.stop()
	}
	switch {
	case ctx.Err() == context.DeadlineExceeded:
		f.judge(c, f.rt.Now())
		f.peers.Health.Expired(c.latenessRequest())
	case c.late:
		f.judge(c, f.rt.Now()) // The hedge is a witness; see rule R3 of package lateness.
		f.peers.Health.HedgeWon()
	}
}

// fail finishes a call that was not submitted.
func (c *shardCall) fail(err error) {
	c.Err = err
	c.handBack()
}

// handBack passes a finished call to the reading goroutine.
func (c *shardCall) handBack() {
	poison.Handoff()
	f := c.f
	f.mu.Lock()
	f.ready = append(f.ready, c)
	f.mu.Unlock()
	task.Notify(f.wake)
}
