package transport

import (
	"sync/atomic"
	"time"

	"strake/proto/frame"
)

// A flight passes through these states: waiting in the queue, sending in the batch, and sent.
const (
	waiting uint32 = iota
	sending
	sent
)

// flight is a connection's state for one call. It stays attached to its Call, so that reusing a Call allocates
// nothing.
type flight struct {
	call    *Call     // nil once canceled; changes under all three locks of the connection
	id      uint64    // guarded by conn.mu
	out, in int       // payload bytes to send and to receive; constant while in flight
	start   time.Time // see lateReplies; guarded by conn.mu

	state  atomic.Uint32 // advances under sender.mu
	header [frame.HeaderLen]byte
	size   int    // bytes of the whole frame; guarded by sender.mu, as is all below
	done   int    // bytes written
	rest   []byte // a private copy of the unwritten bytes, when the call ended too early
	own    bool   // rest is in use, even when it is empty
}

// encode encodes the frame's header.
func (f *flight) encode() {
	r := &f.call.Request
	r.ID, r.Payload = f.id, f.out
	r.Encode(f.header[:], f.call.Meta)
	f.size, f.done, f.rest, f.own = frame.HeaderLen+len(f.call.Meta)+f.out, 0, nil, false
}

// unsent appends the frame's bytes that are not yet written.
func (f *flight) unsent(pieces [][]byte) [][]byte {
	if f.own {
		return append(pieces, f.rest)
	}
	skip := f.done
	add := func(b []byte) {
		if skip < len(b) {
			pieces = append(pieces, b[skip:])
			skip = 0
		} else {
			skip -= len(b)
		}
	}
	add(f.header[:])
	add(f.call.Meta)
	for _, p := range f.call.Payload {
		add(p)
	}
	return pieces
}

// keepRest copies the unwritten part of a partly written frame, so that the frame can be finished without the
// caller's buffers. Closing the connection instead would fail other calls, and sending filler bytes would make the
// server store them.
func (f *flight) keepRest() {
	rest := make([]byte, 0, f.size-f.done)
	for _, p := range f.unsent(nil) {
		rest = append(rest, p...)
	}
	f.rest, f.own = rest, true
}

// advance counts n written bytes, and returns how many of them lie beyond this frame.
func (f *flight) advance(n int) int {
	take := min(n, f.size-f.done)
	f.done += take
	if f.own {
		f.rest = f.rest[take:]
	}
	return n - take
}

func (f *flight) written() bool { return f.done == f.size }

// table assigns request ids to calls. An id consists of a slot and the slot's generation, so that a stale or bogus
// id matches nothing. The zero value is ready to use.
type table struct {
	slots []slot
	free  []uint32
}

type slot struct {
	flight     *flight
	generation uint32
}

// maxCalls bounds the calls in flight on one connection.
const maxCalls = 1 << 16

// add assigns an id to a flight. ok is false if the table is full.
func (t *table) add(f *flight) (ok bool) {
	if len(t.free) == 0 {
		if len(t.slots) == maxCalls {
			return false
		}
		t.free = append(t.free, uint32(len(t.slots)))
		t.slots = append(t.slots, slot{})
	}
	i := t.free[len(t.free)-1]
	t.free = t.free[:len(t.free)-1]
	s := &t.slots[i]
	s.flight = f
	s.generation++
	f.id = uint64(s.generation)<<32 | uint64(i)
	return true
}

// get returns the flight of an id, nil for an unknown one.
func (t *table) get(id uint64) *flight {
	i := uint32(id)
	if int(i) >= len(t.slots) || t.slots[i].generation != uint32(id>>32) {
		return nil
	}
	return t.slots[i].flight
}

// remove frees the slot of an id that get knows.
func (t *table) remove(id uint64) {
	t.slots[uint32(id)].flight = nil
	t.free = append(t.free, uint32(id))
}
