package server

import (
	"cmp"
	"context"
	"time"

	"strake/chunkd/sched"
	"strake/chunkd/sched/mclock"
	"strake/chunkd/server/access"
	"strake/chunkd/server/admission"
	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
)

// request holds the state of one request from its receipt to its reply. Requests are reused, along with their
// allocations. A request belongs to one goroutine at a time: the connection's, or the one it was handed to. For a
// Read, see reading.
type request struct {
	frame.Request
	named    layout.Class // the class in the frame; Class differs if this server does not know it
	received time.Time
	grant    *access.Grant // what its token permits; nil if the peer needs no token
	meta     []byte        // in the connection's input; valid on its goroutine until the next request

	dev    *device
	memory admission.Grant // the payload's share of dev's memory
	read   frame.ReadBody  // Ranges is reused
	reading
	shards      []frame.ShardRef // shards to sync
	incarnation layout.Incarnation
	admitted    bool    // the scheduler admitted the unit, so Sched.Release must be called
	held        *buffer // holds the unit's payload, unless that is in the input buffer
	header      []byte  // copy of the unit's header, for the append queue
	unit        store.Append
	sums        []uint32 // checksums of the unit's blocks
	hashes      []uint32 // and their hashes
	listed      frame.ListBody
	reply       frame.Reply
	began       bool          // started has been called, so reply.Queue is set
	firstWait   time.Duration // the part of reply.Queue before the first dispatch
	pieceSched  pieceScheduler
	err         error // result of the work passed to schedule

	// These method values are bound once, so that passing them as callbacks does not allocate.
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
	r.began, r.admitted, r.firstWait = false, false, 0
}

// deadline returns the request's absolute deadline, or the zero time if it has none.
func (r *request) deadline() time.Time {
	if r.Deadline == 0 {
		return time.Time{}
	}
	return r.received.Add(r.Deadline)
}

// late returns a Deadline error if the request's deadline has passed.
func (r *request) late() error {
	if r.Deadline == 0 || time.Since(r.received) <= r.Deadline {
		return nil
	}
	return errs.New(errs.Deadline, r.Kind.String(), "the deadline of %v passed in the server's queue", r.Deadline)
}

// tag returns the scheduler tag for n bytes of this request.
func (r *request) tag(write bool, n int) sched.Tag {
	return sched.Tag{Class: r.Class, Tenant: cmp.Or(r.Tenant, layout.DefaultTenantID), Job: r.Job, Write: write, Service: r.isService(), Upkeep: r.isMaintenance(), Bytes: n, Deadline: r.deadline()}
}

// isService reports whether r is internal rather than application I/O: a List, which every volume open sends,
// or a read without checksums, such as a probe. Lists and probes use the inference class to be served quickly.
// If they counted as use of that class, concurrent writes would be cut into the smallest pieces for a while.
func (r *request) isService() bool {
	return r.Kind == frame.List || r.Kind == frame.Read && r.Flags&frame.NoCRCs != 0
}

// isMaintenance reports whether r is a rebuild or scrub read by another server, which already has the
// checksums from the stripe headers.
func (r *request) isMaintenance() bool {
	return r.Kind == frame.Read && r.Flags == frame.NoCRCs && r.Class == layout.ClassBackground
}

// canDispatch reports whether an I/O of n bytes would get a dispatch slot immediately. Work that has to wait
// should be handed over, so that it does not block the connection's other requests.
func (r *request) canDispatch(write bool, n int) bool { return r.dev.Sched.Free(r.tag(write, n)) }

// schedule runs work in a dispatch slot. It returns the scheduler's error, or else r.err, which work sets.
func (r *request) schedule(ctx context.Context, tag sched.Tag, work func()) error {
	if err := r.dev.Sched.Do(ctx, tag, work); err != nil {
		return errs.Wrap(err, "%v", r.Kind)
	}
	return r.err
}

// started marks the start of device work and returns the time. The first call sets the reply's queue time.
func (r *request) started() time.Time {
	now := time.Now()
	if !r.began {
		r.began, r.reply.Queue = true, now.Sub(r.received)
		r.firstWait = r.reply.Queue
	}
	return now
}

// ended adds the time since from to the reply's service time, and returns the amount added.
func (r *request) ended(from time.Time) time.Duration {
	took := time.Since(from)
	r.reply.Service += took
	return took
}

// served sets the reply fields that describe the device's state.
func (r *request) served() {
	if r.dev != nil {
		r.servedIn(r.dev.Sched.State(r.tag(false, 0)))
	}
}

// servedIn is like served, for a caller that knows the scheduler's state.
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

// restrained sets the reply flags that say whether the flow is limited or throttled.
func (r *request) restrained(by mclock.Restraint) {
	r.reply.Limited, r.reply.Throttled = by != mclock.Unlimited, by == mclock.Throttled
}
