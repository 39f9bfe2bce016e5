package server

import (
	"encoding/binary"
	"slices"

	"strake/chunkd/sched"
	"strake/chunkd/sched/mclock"
	"strake/chunkd/server/admission"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/blocksum"
	"strake/proto/blocksum/mismatch"
	"strake/proto/frame"
)

// smallRead is the largest read whose reply is copied into the batch's slab, to be sent contiguously with
// other replies.
const smallRead = 32 << 10

const crcLen = 4

// read starts a Read. It never waits for a device: a read that the cache cannot answer goes on
// through callbacks, see reading.
func (c *conn) read(r *request) (err error) {
	if r.read, err = frame.DecodeRead(r.meta, r.read.Ranges); err != nil {
		return c.refuse(r, err)
	}
	if r.dev, err = c.srv.devices.find(r.read.Shard); err != nil {
		return c.refuse(r, err)
	}
	r.reading.begin(c)
	r.buffered = r.bufferBytes()
	admitted := false
	if len(c.slots) < cap(c.slots) { // Otherwise the read would hold its grant while it waits for a slot.
		r.memory, admitted = r.dev.memory.Try(c.claim(r, r.buffered))
	}
	prepared := false
	if admitted || r.read.Bytes() <= smallRead { // A small cache hit holds no memory after this call.
		r.allocBuffers()
		prepared = r.tryOpen()
	}
	if prepared && r.fromCache() {
		r.leaveDevice()
		return c.replyToRead(r, &c.out)
	}
	if !admitted {
		r.missed = prepared && !slices.ContainsFunc(r.pieces, func(p piece) bool { return p.cached })
		r.dropBuffers()
	}
	if _, err := c.handOver(); err != nil {
		r.dropRead()
		return err
	}
	r.makeParts()
	c.reads.add(r)
	switch {
	case !admitted:
		r.waiter.Claim = c.claim(r, r.buffered)
		r.dev.memory.Enter(&r.waiter)
	case prepared:
		c.starting = append(c.starting, r)
	default:
		r.dev.lookups.Add(r.flow(), r)
	}
	return nil
}

// gotMemory continues a read that has waited for admission.
func (r *request) gotMemory(memory admission.Grant) {
	r.memory = memory
	r.dev.lookups.Add(r.flow(), r)
}

// allocBuffers allocates the buffers for the read's ranges, as pieces. Short ranges share a buffer, so that the
// buffers take little more than the memory that was granted.
func (r *request) allocBuffers() {
	var room []byte
	wanted, gaps := r.buffered, r.gaps()
	for _, g := range r.read.Ranges {
		gap := gaps.before(g)
		wanted -= gap
		joined := gap > 0 && gap < len(room)
		if joined {
			room = room[gap:]
		}
		for done := 0; done < int(g.Length); {
			var buf *buffer
			if len(room) == 0 {
				buf = r.conn.srv.pool.fit(min(wanted, sched.Quantum))
				room = buf.bytes
			}
			n := min(int(g.Length)-done, len(room))
			r.pieces = append(r.pieces, piece{bytes: room[:n], buf: buf, offset: g.Offset + layout.ShardOffset(done), joined: joined && done == 0})
			room, done, wanted = room[n:], done+n, wanted-n
		}
	}
}

// wantsCRCs reports whether the reply carries block checksums.
func (r *request) wantsCRCs() bool { return r.Flags&(frame.NoCRCs|frame.Headers) == 0 }

// usesSource reports whether the read goes through a store.Source. Recovery reads do not: they are rare,
// and must bypass the cache to see what is on the device.
func (r *request) usesSource() bool {
	return r.dev.sources != nil && r.Flags&frame.Recovery == 0
}

// verifies reports whether the client checks the blocks, by their sums or by their stripes' headers.
func (r *request) verifies() bool { return r.Flags&frame.NoCRCs == 0 }

// tryOpen is like open, but returns false if opening needs I/O or fails.
func (r *request) tryOpen() bool {
	return r.usesSource() && r.Flags&frame.Headers == 0 && r.permitted() == nil &&
		r.dev.sources.TryOpenSource(&r.source, r.read.Shard, r.read.Ranges, r.verifies())
}

// open finds the read's data file, and the checksums or headers of its reply. It may wait for
// the device.
func (r *request) open() (err error) {
	if err := r.permitted(); err != nil {
		return err
	}
	if r.Flags&frame.Headers != 0 {
		r.headers, err = r.encodeHeaders()
		if err != nil {
			return err
		}
	}
	r.source.Sums = r.source.Sums[:0]
	switch {
	case r.dev.sources != nil:
		err = r.dev.sources.OpenSource(&r.source, r.read.Shard, r.read.Ranges, r.verifies())
		if !r.usesSource() {
			r.source.Close() // only its sums are needed
		}
	case r.wantsCRCs():
		r.source.CRCs, err = r.dev.Store.CRCs(r.read.Shard, r.read.Ranges, r.source.CRCs[:0])
	}
	return err
}

// lookUp continues a read that has waited for admission, or that tryOpen could not open. It runs on one of
// the device's lookup goroutines.
func (r *request) lookUp() {
	opened := false
	if len(r.pieces) == 0 {
		r.allocBuffers()
		opened = r.tryOpen()
	}
	var err error
	if !opened {
		err = r.open()
	}
	if err == nil && (r.missed || !r.fromCache()) {
		r.dev.Sched.Submit(r.claimParts(make([]*sched.Ticket, 0, maxParts))...)
	}
	r.release(err)
}

// fromCache fills the pieces that the read cache has, and reports whether that completes the read.
// Hits cost the device nothing, so they wait for the scheduler only if their flow has a limit.
func (r *request) fromCache() bool {
	hit := r.tag(false, 0)
	for i := range r.pieces {
		p := &r.pieces[i]
		p.cached = r.source.Cached(p.offset, p.bytes)
		if p.cached {
			hit.Bytes += len(p.bytes)
		} else {
			hit.Part = true
		}
	}
	if hit.Bytes > 0 {
		r.state = r.dev.hit(hit)
	} else {
		r.state = r.dev.Sched.State(hit)
	}
	r.limited = r.state.Restraint != mclock.Unlimited
	return !hit.Part && !r.limited
}

// permitted checks the request's epoch against the shard's fence.
func (r *request) permitted() error {
	if r.Flags&frame.Recovery != 0 {
		return r.dev.Store.CheckRecovery(r.read.Shard, r.Epoch)
	}
	if r.Epoch != 0 {
		return r.dev.Store.CheckReader(r.read.Shard, r.Epoch)
	}
	return nil
}

// encodeHeaders returns the stripe headers that cover the ranges, as a reply's meta.
func (r *request) encodeHeaders() ([]byte, error) {
	list, err := r.dev.Store.Headers(r.read.Shard, r.read.Ranges)
	if err != nil {
		return nil, err
	}
	n := 4
	for _, h := range list {
		n += len(h)
	}
	if n > frame.MaxMeta {
		return nil, errs.New(errs.TooLarge, "read "+r.read.Shard.String(), "%d stripe headers of %d bytes cover the ranges, a reply holds %d",
			len(list), n, frame.MaxMeta).WithHint("ask for fewer ranges")
	}
	meta := binary.LittleEndian.AppendUint32(make([]byte, 0, n), uint32(len(list)))
	for _, h := range list {
		meta = append(meta, h...)
	}
	return meta, nil
}

// replyToRead adds a finished read's reply to out, flushing first if needed. It returns only flush errors.
func (c *conn) replyToRead(r *request, out *batch) error {
	defer r.dropRead()
	n, meta := r.read.Bytes(), len(r.headers)
	withSums := meta + blocksum.EncodedLen(len(r.source.Sums))
	r.reply.Sums = r.Sums && r.failure == nil && len(r.source.Sums) > 0 && withSums <= frame.MaxMeta
	if r.reply.Sums {
		meta = withSums
	} else if r.wantsCRCs() {
		meta = n / layout.BlockSize * crcLen
		if r.failure == nil && len(r.source.CRCs)*crcLen != meta {
			r.failure = errs.New(errs.Internal, "read "+r.read.Shard.String(), "%d checksums for %d bytes", len(r.source.CRCs), n)
		}
	}
	inSlab := frame.HeaderLen + meta
	if n <= smallRead {
		inSlab += n
	}
	if !out.fits(max(errorLen, inSlab)) || out.full() {
		if err := c.flush(out); err != nil {
			return err
		}
	}
	if r.failure != nil {
		c.finish(r, out, nil, r.failure)
		return nil
	}
	r.servedIn(r.state)
	r.reply.Limited = r.reply.Limited || r.contended // The client then pings before it hedges: see isContended.
	c.recordOutcome(r, nil)
	r.offerToCache()
	if !r.reply.Sums {
		r.spoilWrongBlocks()
	}
	r.encodeReply(out, inSlab, meta)
	return nil
}

func (r *request) offerToCache() {
	block := 0
	for _, p := range r.pieces {
		if !p.cached {
			r.source.Offer(p.offset, p.bytes, block)
		}
		block += len(p.bytes) / layout.BlockSize
	}
}

// spoilWrongBlocks checks the block hashes on behalf of a client that does not receive them. It alters a
// block with a wrong hash so that the block fails its CRC too.
func (r *request) spoilWrongBlocks() {
	sums := r.source.Sums
	for _, p := range r.pieces {
		for i := 0; i < len(p.bytes)/layout.BlockSize && len(sums) > 0; i++ {
			at := blocksum.Place{ShardKey: r.read.Shard.ShardKey, Offset: p.offset}.Plus(i)
			if sums[0].Spoil(p.bytes[i*layout.BlockSize:][:layout.BlockSize], at) {
				mismatch.Found.Record(r.conn.srv.log, mismatch.Event{Cause: mismatch.Unknown, At: at, Detail: "wrong hash in a read for a client that checks only CRCs"})
			}
			sums = sums[1:]
		}
	}
}

// encodeReply adds a successful reply, which takes inSlab bytes of the slab and has meta bytes of meta.
func (r *request) encodeReply(out *batch, inSlab, meta int) {
	at := out.reserve(inSlab)
	encoded, payload := at[frame.HeaderLen:][:meta], at[frame.HeaderLen+meta:]
	copy(encoded, r.headers)
	if r.reply.Sums {
		blocksum.AppendReply(encoded[:len(r.headers)], r.source.Sums, r.source.Revision)
	} else if r.wantsCRCs() {
		for i, crc := range r.source.CRCs {
			binary.LittleEndian.PutUint32(encoded[i*crcLen:], crc)
		}
	}
	r.reply.Generation = r.read.Shard.Generation
	if len(payload) == 0 { // the batch takes the buffers over
		out.add(&r.reply, encoded, r.pieces)
		clear(r.pieces)
		out.grants, r.memory = append(out.grants, r.memory), admission.Grant{}
		return
	}
	r.reply.Payload = len(payload)
	for _, p := range r.pieces {
		payload = payload[copy(payload, p.bytes):]
	}
	r.reply.Encode(at, encoded)
	out.commit(inSlab)
}

// dropRead releases whatever the read still holds.
func (r *request) dropRead() {
	r.dropBuffers()
	r.memory.Release()
	r.headers, r.conn = nil, nil
}

// dropBuffers undoes allocBuffers and open.
func (r *request) dropBuffers() {
	for _, p := range r.pieces {
		r.conn.srv.pool.put(p.buf)
	}
	clear(r.pieces)
	r.source.Close()
	r.pieces = r.pieces[:0]
}
