package reader

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"strake/client/internal/buffer"
	"strake/client/internal/reader/read"
	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/poison"
	"strake/internal/task"
	"strake/proto/blocksum/mismatch"
	"strake/proto/transport"
)

// fetcher runs one read against the chunk servers. The reading goroutine owns it: it
// plans, sends, waits, verifies and decodes. Connections only hand finished calls over,
// under mu. Fetchers are pooled, so that a small read allocates nothing.
type fetcher struct {
	*Shared
	reader   *Reader
	class    layout.Class
	dest     *dest
	flat     *buffer.Buffer     // for decoding when dest is in several buffers; nil until needed
	ids      []layout.SegmentID // scratch space
	batching bool               // many reads of its class were in progress when it began
	// mapUnchecked says that the pieces come from a map that may be stale: another client may be writing
	// the volume, and this read has not reloaded the map.
	mapUnchecked bool

	// The current attempt.
	op       read.Op
	pieces   []read.Piece
	segments []*session.Segment // of the pieces, as last looked up
	sent     []*shardCall       // by request ID
	inFlight int                // calls that take has not returned yet
	extra    int                // hedged and degraded requests sent
	largest  int                // the size of the largest of its first requests
	seen     read.Symptoms
	suspects []suspect
	gone     error // set if the metadata service no longer knows a segment
	failed   error
	over     bool
	degraded bool
	hedged   bool
	inline   transport.Conn      // carries the only request; this goroutine should read the reply
	corked   []transport.Flusher // hold requests that have not been written yet

	// Shared with the watchdog.
	index  int             // in the watchdog's list
	end    <-chan struct{} // the caller's ctx.Done()
	lateAt atomic.Int64    // when the next call is late, on the watchdog's clock; 0 means never
	late   atomic.Bool     // lateAt has passed

	mu      sync.Mutex
	ready   []*shardCall   // guarded by mu: finished calls
	reading transport.Conn // guarded by mu: the connection that this goroutine is reading
	wake    chan struct{}  // buffer of one
}

func (f *fetcher) reset() {
	f.gone, f.failed, f.over, f.degraded, f.hedged, f.extra, f.seen = nil, nil, false, false, false, 0, 0
	clear(f.segments)
	f.pieces, f.segments = f.pieces[:0], f.segments[:0]
	f.lateAt.Store(0)
	f.late.Store(false)
}

// run makes one attempt. With avoid, it leaves out the shards on suspect devices.
func (f *fetcher) run(ctx context.Context, pieces []Piece, avoid bool) error {
	if err := f.place(ctx, pieces, avoid); err != nil {
		return err
	}
	f.op.Load = f
	first := f.op.Start(f.session.Cell(), f.pieces)
	f.largest = largest(first)
	if _, ok := ctx.Deadline(); ok {
		if err := f.peers.Health.CheckDeadline(ctx, f.largest, f.rt.Now()); err != nil {
			f.op.Abort(err) // nothing was sent, so there is nothing to cancel
			return err
		}
	}
	f.act(ctx, first)
	for !f.over {
		f.wait(ctx)
	}
	f.drain()
	if len(f.suspects) > 0 {
		f.classifySuspects(ctx)
	}
	if f.failed != nil && f.gone != nil {
		return f.gone
	}
	return f.failed
}

// place looks up the segments of the pieces, and sets f.pieces.
func (f *fetcher) place(ctx context.Context, pieces []Piece, avoid bool) error {
	if len(pieces) > 1 {
		f.ids = f.ids[:0]
		for i := range pieces {
			f.ids = append(f.ids, pieces[i].Place.Segment)
		}
		f.session.Places.Preload(ctx, slices.Compact(f.ids))
	}
	for _, p := range pieces {
		s := f.segment(p.Place.Segment)
		if s == nil {
			var err error
			if s, err = f.session.Places.Segment(ctx, p.Place.Segment); err != nil {
				return err
			}
			f.segments = append(f.segments, s)
		}
		piece := read.Piece{Segment: s.ID, Volume: s.Volume, Geometry: s.Geometry, Offset: p.Place.Offset,
			Shape: p.Place.Shape, Index: layout.BlockCount(p.Place.Index), Count: p.Count, Tag: p.tag(), Into: int64(p.At)}
		if avoid {
			piece.Down = f.peers.Avoid(s)
		}
		if f.reader.Salvage {
			piece.Down |= f.session.Places.Down(s)
		}
		if piece.Down != 0 {
			f.seen |= read.Avoided
			f.session.Recheck(s.ID)
		}
		f.pieces = append(f.pieces, piece)
	}
	return nil
}

// largest returns the size of the largest request among the actions.
func largest(actions []read.Action) (bytes int) {
	for i := range actions {
		if actions[i].Kind == read.Send {
			bytes = max(bytes, actions[i].Request.Bytes())
		}
	}
	return bytes
}

func (f *fetcher) segment(id layout.SegmentID) *session.Segment {
	for _, s := range slices.Backward(f.segments) {
		if s.ID == id {
			return s
		}
	}
	return nil
}

// wait waits for the next events and handles them.
func (f *fetcher) wait(ctx context.Context) {
	f.readInline()
	if err := f.rt.Wait(ctx, f.wake); err != nil {
		f.act(ctx, f.op.Abort(errs.As(err, errs.KindOf(err), "wait for the shards")))
		return
	}
	for c := f.take(); c != nil && !f.over; c = f.take() {
		f.replied(ctx, c)
	}
	if !f.over && f.late.Swap(false) {
		f.hedgeLateCalls(ctx)
	}
}

// readInline reads the reply to the only request on this goroutine, which saves a wake-up by the
// connection's goroutine. The watchdog interrupts it if the request is late.
func (f *fetcher) readInline() {
	conn := f.inline
	if conn == nil {
		return
	}
	f.inline = nil
	f.setReading(conn)
	conn.ReadInline(f.wake)
	f.setReading(nil)
}

func (f *fetcher) setReading(conn transport.Conn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.reading = conn
}

// interrupt wakes the reading goroutine, even from readInline.
func (f *fetcher) interrupt() {
	task.Notify(f.wake)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.reading != nil {
		f.reading.Wake()
	}
}

// take returns a finished call, or nil if there is none now.
func (f *fetcher) take() *shardCall {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.ready) == 0 {
		return nil
	}
	c := f.ready[0]
	f.ready = append(f.ready[:0], f.ready[1:]...)
	f.inFlight--
	c.answered = true
	return c
}

// act carries out the Op's actions. They are valid only until the Op's next event, and
// Decode and Refresh each cause an event, so those two kinds are copied and run last.
func (f *fetcher) act(ctx context.Context, actions []read.Action) {
	var later []read.Action
	sent := false
	for _, a := range actions {
		switch a.Kind {
		case read.Send:
			f.send(ctx, a.Request, len(actions))
			sent = true
		case read.Cancel:
			f.cancel(ctx, a.Request.ID)
		case read.Report:
			f.report(&a)
		case read.WrongMap:
			f.recordMismatch(mismatch.Map, &a)
		case read.Unexplained:
			f.recordMismatch(mismatch.Unknown, &a)
		case read.Decode, read.Refresh:
			later = append(later, a)
		case read.Done:
			f.over = true
		case read.Fail:
			f.over, f.failed = true, a.Err
		}
	}
	if sent {
		f.flush()
		f.setLate()
	}
	for _, a := range later {
		if f.over {
			return
		}
		if a.Kind == read.Decode {
			f.act(ctx, f.op.Decoded(a.Group, f.decode(a.Group)))
		} else {
			f.act(ctx, f.op.Refreshed(a.Segment, f.refresh(ctx, a.Segment)))
		}
	}
}

// report reports a bad shard, unless the failure says nothing about the shard.
func (f *fetcher) report(a *read.Action) {
	switch a.Reason {
	case errs.Deadline, errs.Canceled, errs.Overloaded, errs.Closed:
		return
	}
	switch s := f.segment(a.Segment); {
	case s == nil:
	case a.Request != nil:
		f.addSuspect(a)
	default:
		f.session.ReportShard(s, a.Shard, a.Reason, a.Offset)
	}
}

// refresh looks a segment up again.
func (f *fetcher) refresh(ctx context.Context, id layout.SegmentID) error {
	now, err := f.session.Places.Refresh(ctx, id)
	if errs.KindOf(err) == errs.NotFound {
		f.gone = err
	}
	for i, s := range f.segments {
		if s.ID == id && err == nil {
			f.segments[i] = now
			if !slices.Equal(now.Shards, s.Shards) {
				f.seen |= read.Moved
			}
		}
	}
	return err
}

// decode reconstructs a group's lost units from the other shards.
func (f *fetcher) decode(g *read.Group) error {
	counts := f.reader.Stats
	if !f.degraded {
		f.degraded = true
		counts.DegradedReads.Add(1)
		counts.Tally(f.class).Degraded()
	}
	coder, err := f.peers.Coders.For(g.Geometry())
	if err != nil {
		return err
	}
	var units [layout.MaxShards][]byte
	for s, r := range g.Peers() {
		if r != nil {
			units[s] = f.sent[r.ID].own
		}
	}
	if len(f.dest.bufs) == 1 {
		return g.Decode(coder, f.dest.bufs[0], &units)
	}
	if f.flat == nil {
		f.flat = f.buffers.Get(f.dest.size())
	}
	for _, s := range g.Loans() {
		f.dest.readAt(f.flat.Bytes[s.Offset:][:s.Length], int(s.Offset))
	}
	err = g.Decode(coder, f.flat.Bytes, &units)
	for _, s := range g.Spans() {
		f.dest.copyAt(f.flat.Bytes[s.Offset:][:s.Length], int(s.Offset))
		counts.CopiedBytes.Add(uint64(s.Length))
	}
	return err
}

// drain waits until no call is in flight, so that no buffer is in use, and recycles the
// calls. A background sender holds a call's mu until it is done with the call.
func (f *fetcher) drain() {
	f.readInline()
	for f.inFlight > 0 {
		if f.take() == nil {
			_ = f.rt.Wait(context.Background(), f.wake)
		}
	}
	select {
	case <-f.wake:
	default:
	}
	for _, c := range f.sent {
		if c != nil {
			c.mu.Lock()
			c.f, c.req, c.own, c.conn, c.stop = nil, nil, nil, nil, nil
			c.mu.Unlock()
			clear(c.Into)
			poison.Released(c.scratch[:cap(c.scratch)])
			f.calls.Put(c)
		}
	}
	clear(f.sent)
	f.sent = f.sent[:0]
}
