package writer

import (
	"slices"
	"sync/atomic"
	"time"

	"strake/client/internal/buffer"
	"strake/client/internal/peers"
	"strake/client/internal/writer/write"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/plantedbug"
	"strake/internal/poison"
	"strake/proto/blocksum"
	"strake/proto/frame"
	"strake/proto/stripe"
	"strake/proto/stripe/build"
	"strake/proto/transport"
)

// flight is one copy of a stripe in flight to its participants. Its units and buffers live
// until the last participant has replied; then the flight and its calls are reused. A reply
// handler must therefore read what it needs before it decrements left.
type flight struct {
	w       *Writer
	core    core
	kind    write.Kind
	s       *write.Stripe
	shards  layout.Mask
	parts   [][]byte         // the stripe's payload
	buffers []*buffer.Buffer // the buffers that hold the parts
	sums    []uint32         // for a relocation: the hashes that its blocks must have

	units  *build.Units
	header []byte        // encoded for the first participant
	calls  []*appendCall // one for each participant
	left   atomic.Int32  // participants that have not replied
}

// appendCall is the append to one participant.
type appendCall struct {
	transport.Call
	f     *flight
	shard layout.ShardIndex
	sent  write.Outstanding
	meta  []byte
}

// newFlight returns a flight to which the caller adds the parts.
func (w *Writer) newFlight(c core, kind write.Kind, s *write.Stripe, shards layout.Mask) *flight {
	f, _ := w.cfg.Shared.flights.Get().(*flight)
	if f == nil {
		f = &flight{}
	}
	f.w, f.core, f.kind, f.s, f.shards = w, c, kind, s, shards
	return f
}

// bytes returns the length of the payload.
func (f *flight) bytes() int { return int(layout.BlockCount(f.s.Header.Blocks).Bytes()) }

// send encodes the stripe and sends each participant its unit.
func (f *flight) send() {
	h := f.s.Header
	if f.kind == write.Retry { // the core may be reading the checksums by now
		again := *h
		again.CRCs = nil
		h = &again
	}
	units, err := f.w.cfg.Shared.builder.Build(h, f.parts)
	must(err)
	f.units = units
	f.verifySums(h)
	h.Shard, _ = f.shards.Nth(0)
	f.header = h.AppendTo(f.header[:0])
	n := f.shards.Count()
	for len(f.calls) < n {
		c := &appendCall{f: f}
		c.Done = func(*transport.Call) { c.replied() }
		f.calls = append(f.calls, c)
	}
	f.left.Store(int32(n))
	calls, shards := f.calls[:n], f.shards // the flight may be reused once the last is sent
	for _, c := range calls {
		shard, _ := shards.Nth(0)
		shards = shards.Without(shard)
		poison.Handoff()
		c.send(shard)
	}
}

// verifySums compares a relocation's hashes with those that its blocks had at their source,
// so that bytes that were corrupted in memory do not get a valid checksum.
func (f *flight) verifySums(h *stripe.Header) {
	for i, want := range f.sums {
		shard, block := h.Shape.Locate(layout.BlockCount(i))
		if got := f.units.Hashes[shard][block]; got != want {
			must(errs.New(errs.Corrupt, "relocate", "block %d of stripe %d changed in memory: hash %08x, it was %08x", i, h.Seq, got, want))
		}
	}
}

// send sends one participant its header and unit.
func (c *appendCall) send(shard layout.ShardIndex) {
	f := c.f
	w, at := f.w, &f.s.Segment.Shards[shard]
	ref := frame.ShardRef{ShardKey: layout.ShardKey{Segment: f.s.Segment.ID, Shard: shard}, Generation: at.Generation}
	body := frame.AppendBody{Shard: ref, Header: f.header}
	c.meta = body.AppendTo(c.meta[:0])
	stripe.Readdress(c.meta[len(c.meta)-len(f.header):], shard)
	c.shard, c.Reply = shard, frame.Reply{}
	c.Meta, c.Payload, c.Request = c.meta, f.units.Of(shard), w.request(frame.Append)
	c.Request.Sums, c.Request.Digest = true, blocksum.Digest(f.units.Hashes[shard])
	if plantedbug.Is(plantedbug.StaleWriteBuffer) && shard == 0 && f.s.Header.Shape.UnitBlocks() > 1 {
		c.Payload = [][]byte{slices.Concat(c.Payload...)}
		copy(c.Payload[0][layout.BlockSize:], c.Payload[0][:layout.BlockSize])
	}
	if f.s.Durable {
		c.Request.Flags |= frame.Durable
	}
	c.sent = write.Outstanding{Server: at.Server, Device: at.Device, Bytes: int(f.s.Header.Shape.Unit), SentAt: f.s.SentAt}
	w.cfg.Peers.Submit(w.ctx, peers.Target{Server: at.Server, Segment: ref.Segment, Device: at.Device}, &c.Call)
}

// replied gives one participant's reply to the core.
func (c *appendCall) replied() {
	f := c.f
	w, to, err := f.w, f.core, c.Err
	reply := write.Reply{Seq: f.s.Seq(), Copy: f.s.Copy, Shard: c.shard, Incarnation: c.Reply.Incarnation}
	if c.Reply.Kind != 0 {
		w.cfg.Peers.NoteReply(c.Request.Class, &c.Reply, w.rt.Now())
		w.cfg.Stats.Tally(c.Request.Class).Reply(c.Reply.Queue, c.Reply.Throttled)
	}
	ended := outcome{c.sent, c.Reply, err}
	if f.left.Add(-1) == 0 {
		f.free()
	}
	w.input(func(now time.Duration) {
		w.note(ended, now)
		to.Appended(now, reply, err)
	})
}

// outcome is a request that has ended.
type outcome struct {
	write.Outstanding
	reply frame.Reply
	err   error
}

// note passes an outcome to the estimator. The lock is held, so that this comes after a failover that abandoned the request.
func (w *Writer) note(o outcome, now time.Duration) {
	w.cfg.Peers.Ended(w.latenessRequest(o.Outstanding), o.reply, o.err, w.began.Add(now))
}

// free releases the flight's memory after the last reply.
func (f *flight) free() {
	f.units.Release()
	for _, b := range f.buffers {
		b.Release()
	}
	for _, c := range f.calls {
		c.Payload = nil
	}
	clear(f.buffers)
	clear(f.parts)
	pool := &f.w.cfg.Shared.flights
	f.w, f.core, f.s, f.units = nil, nil, nil, nil
	f.parts, f.buffers, f.sums = f.parts[:0], f.buffers[:0], f.sums[:0]
	pool.Put(f)
}

// syncCall is one Sync in flight. It is reused, with its memory.
type syncCall struct {
	transport.Call
	w    *Writer
	core core
	sent write.Outstanding
	id   write.SyncID
	meta []byte
}

// sendSync asks one device to make shards durable. It keeps no part of s, which the core
// reuses after the reply.
func (w *Writer) sendSync(to core, s *write.Sync) {
	c, _ := w.cfg.Shared.syncCalls.Get().(*syncCall)
	if c == nil {
		c = newSyncCall()
	}
	body := frame.SyncBody{Incarnation: s.Incarnation, Device: s.Device, Shards: s.Shards}
	c.meta = body.AppendTo(c.meta[:0])
	c.w, c.core, c.id = w, to, s.ID
	c.Meta, c.Request = c.meta, w.request(frame.Sync)
	c.sent = write.Outstanding{Server: s.Server, Device: s.Device, Sync: true, SentAt: s.SentAt}
	w.cfg.Peers.Submit(w.ctx, peers.Target{Server: s.Server, Segment: s.Shards[0].Segment, Device: s.Device}, &c.Call)
}

func newSyncCall() *syncCall {
	c := &syncCall{}
	c.Done = func(*transport.Call) { c.replied() }
	return c
}

func (c *syncCall) replied() {
	w, to, id, err := c.w, c.core, c.id, c.Err
	ended := outcome{c.sent, c.Reply, err}
	c.w, c.core = nil, nil
	w.cfg.Shared.syncCalls.Put(c)
	w.input(func(now time.Duration) {
		w.note(ended, now)
		to.Synced(now, id, err)
	})
}

// request returns the header of a request to a chunk server.
func (w *Writer) request(kind frame.Kind) frame.Request {
	return frame.Request{Kind: kind, Class: w.cfg.Class(), Tenant: w.tenant, Job: w.cfg.Job, Epoch: w.cfg.Lease.Epoch,
		Acked: layout.Seq(w.acked.Load()), Flushed: layout.Seq(w.flushed.Load())}
}
