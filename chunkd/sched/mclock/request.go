package mclock

import (
	"time"

	"strake/internal/layout"
	"strake/internal/qos"
)

// MaxBytesOfRequest is the maximum size of a request, which is the longest payload of a frame.
const MaxBytesOfRequest = layout.MaxStripePayload

// Request is one piece of work. Its owner fills in the first fields before
// Enqueue or Admit and leaves the request alone until it is idle again. The core
// keeps no other memory for a request, so that queueing allocates nothing.
type Request struct {
	Tenant   layout.TenantID
	Class    layout.Class
	Job      qos.JobID // 0 unless the job has a reservation
	Write    bool
	Part     bool          // a later piece of an operation that was already counted
	Service  bool          // internal I/O: it does not mark its class as in use, and is measured only with Upkeep
	Upkeep   bool          // a rebuild or scrub, which bypasses the caches; see Rest
	Bytes    int           // 0 to MaxBytesOfRequest
	Reads    int           // for a bundle: how many device reads transfer Bytes; otherwise 0 or 1
	Deadline time.Duration // when it must be complete; 0 means no deadline
	Owner    any           // for the caller's use; the core ignores it

	// Late is set by Next when the deadline can no longer be met. The request has then been removed from its
	// queue, is idle, and must not be run.
	Late bool

	state      state
	extra      bool // runs beyond the width
	flow       *flow
	next, prev *Request
	arrived    time.Duration
	dispatched time.Duration
	cost       time.Duration
}

// Key returns the key of the request's flow.
func (r *Request) Key() Key { return Key{r.Tenant, r.Class, r.Job} }

// Queued returns how long a running request was queued.
func (r *Request) Queued() time.Duration { return r.dispatched - r.arrived }

// Dispatched returns when a running request was dispatched.
func (r *Request) Dispatched() time.Duration { return r.dispatched }

// transfers reports whether Bytes is the amount that the device transfers. For a list it is only an upper bound.
func (r *Request) transfers() bool { return !r.Service || r.Upkeep }

type state uint8

const (
	idle state = iota
	queued
	gated // a write that waits for admission; see gate.go
	running
)

// list is an intrusive doubly linked queue of requests.
type list struct {
	first, last *Request
	n           int
}

func (l *list) push(r *Request) {
	r.prev, r.next = l.last, nil
	if l.last == nil {
		l.first = r
	} else {
		l.last.next = r
	}
	l.last = r
	l.n++
}

func (l *list) remove(r *Request) {
	if r.prev == nil {
		l.first = r.next
	} else {
		r.prev.next = r.next
	}
	if r.next == nil {
		l.last = r.prev
	} else {
		r.next.prev = r.prev
	}
	r.next, r.prev = nil, nil
	l.n--
}
