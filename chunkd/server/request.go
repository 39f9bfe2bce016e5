package server

import (
	"cmp"
	"context"
	"time"

	"strake/chunkd/internal/access"
	"strake/chunkd/sched"
	"strake/chunkd/sched/mclock"
	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
)

// request is one request from its receipt to its reply. Requests are reused, with
// all they have allocated. A request belongs to one goroutine at a time: the
// connection's, or the one it was handed to. For a Read, see reading.
type request struct {
	frame.Request
	named    layout.Class // the class in the frame; Class differs if this server does not know it
	received time.Time
	grant    *access.Grant // of its token; nil: the peer needs none
	meta     []byte        // in the connection's input; valid on its goroutine until the next request

	dev  *device
	read frame.ReadBody // Ranges is reused
	reading
	shards      []frame.ShardRef // of a sync
	incarnation layout.Incarnation
	admitted    bool    // the scheduler was told of the unit and is to be told of its end
	held        *buffer // that the unit's payload is in, when it is not in the input
	header      []byte  // copy of the unit's header, for the lane
	unit        store.Append
	sums        []uint32 // of the unit's blocks
	listed      frame.ListBody
	reply       frame.Reply
	began       bool // a turn at the device has begun
	pieceSched  pieceScheduler
	err         error // of the work

	// Work for the scheduler, made once so that no call of it allocates.
	storeWork func()
	sumWork   func(p []byte)
}

func newRequest() *request {
	r := &request{}
	r.storeWork, r.sumWork = r.storeUnit, r.checksumBlocks
	return r
}

// begin prepares a request for the frame that was received.
func (r *request) begin(h frame.Request, received time.Time) {
	r.Request, r.received = h, received
	r.dev, r.err, r.read.Ranges = nil, nil, r.read.Ranges[:0]
	r.reply = frame.Reply{Kind: h.Kind, ID: h.ID}
	r.began, r.admitted = false, false
}

// deadline is when an answer has become useless; zero: never.
func (r *request) deadline() time.Time {
	if r.Deadline == 0 {
		return time.Time{}
	}
	return r.received.Add(r.Deadline)
}

// late refuses a request whose deadline has passed before anything was done.
func (r *request) late() error {
	if r.Deadline == 0 || time.Since(r.received) <= r.Deadline {
		return nil
	}
	return errs.New(errs.Deadline, r.Kind.String(), "the deadline of %v passed in the server's queue", r.Deadline)
}

// tag tells the scheduler about n bytes of this request.
func (r *request) tag(write bool, n int) sched.Tag {
	return sched.Tag{Class: r.Class, Tenant: cmp.Or(r.Tenant, layout.DefaultTenantID), Job: r.Job, Write: write, Service: r.isService(), Upkeep: r.isMaintenance(), Bytes: n, Deadline: r.deadline()}
}

// service tells a request that no user of its class made: lists of headers, which
// every volume's opening asks for, and reads that nobody will look at, which probe a
// server. They come in the class for inference, to be served soon; would they count
// as use of it, whoever writes beside would do so in the shortest pieces for a while.
func (r *request) isService() bool {
	return r.Kind == frame.List || r.Kind == frame.Read && r.Flags&frame.NoCRCs != 0
}

// upkeep tells a read of another server's janitor, which has the checksums already.
func (r *request) isMaintenance() bool {
	return r.Kind == frame.Read && r.Flags == frame.NoCRCs && r.Class == layout.ClassBackground
}

// free tells whether n bytes would have the device's turn at once. Work that has
// to wait does so aside, where it holds up no other request of its connection.
func (r *request) canDispatch(write bool, n int) bool { return r.dev.Sched.Free(r.tag(write, n)) }

// turn runs work when the device's turn comes, and gives its error.
func (r *request) schedule(ctx context.Context, tag sched.Tag, work func()) error {
	if err := r.dev.Sched.Do(ctx, tag, work); err != nil {
		return errs.Wrap(err, "%v", r.Kind)
	}
	return r.err
}

// started takes the time when the device's turn came; the first turn ends the
// time in the queue.
func (r *request) started() time.Time {
	now := time.Now()
	if !r.began {
		r.began, r.reply.Queue = true, now.Sub(r.received)
	}
	return now
}

// ended adds the turn that started at from to the time at the device.
func (r *request) ended(from time.Time) time.Duration {
	took := time.Since(from)
	r.reply.Service += took
	return took
}

// served fills in what a reply says of the device.
func (r *request) served() {
	if r.dev != nil {
		r.servedIn(r.dev.Sched.State(r.tag(false, 0)))
	}
}

// servedIn is served for a caller that knows the scheduler's state.
func (r *request) servedIn(state sched.State) {
	r.reply.Incarnation = r.dev.Store.Incarnation()
	r.reply.Load, r.reply.Quick = uint32(state.Load), state.Quick
	if r.Kind == frame.Read && r.Class != layout.ClassBackground && !r.isService() {
		r.dev.noteRead(r.received)
	}
	r.reply.Reading = r.dev.reading(r.received)
	if state.Quick {
		r.dev.yield.Ask()
	}
	r.restrained(state.Restraint)
}

// restrained fills in what a reply says of its class's limit.
func (r *request) restrained(by mclock.Restraint) {
	r.reply.Limited, r.reply.Throttled = by != mclock.Unlimited, by == mclock.Throttled
}
