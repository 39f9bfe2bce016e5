package sched

import (
	"context"
	"time"

	"strake/chunkd/sched/mclock"
	"strake/internal/layout"
	"strake/internal/qos"
)

// Quantum is the maximum size of one piece of work, in bytes. A large transfer is split into pieces, so that other
// requests can be dispatched between them.
const Quantum = mclock.MaxQuantum

// Tag describes a piece of work before it runs.
type Tag struct {
	Class    layout.Class
	Tenant   layout.TenantID
	Job      qos.JobID // 0 unless the job has a reservation
	Write    bool
	Part     bool      // a later piece of an operation that was already counted
	Service  bool      // internal I/O, such as a list of headers: scheduled in its class, but does not activate the latency target
	Upkeep   bool      // rebuild or scrub I/O; unless urgent, it is slowed while a latency target is missed
	Bytes    int       // at most Quantum for a read, or the longest unit for a write
	Reads    int       // for a bundle of scattered reads: how many device reads transfer Bytes; otherwise 0 or 1
	Deadline time.Time // the work fails with Deadline if it cannot finish by then; zero means none
}

func (t Tag) key() mclock.Key { return mclock.Key{Tenant: t.Tenant, Class: t.Class, Job: t.Job} }

// State is the device state that a reply reports to its client.
type State struct {
	Load      int              // pieces that run or wait
	Quick     bool             // a class with a latency target is in use
	Restraint mclock.Restraint // whether the work has a limit, and waits for it
}

// Scheduler orders the work of one device. Safe for concurrent use.
type Scheduler interface {
	// Do waits for a dispatch slot, then runs fn on the caller's goroutine. If it returns an error, fn has not
	// run. The error is Deadline if the tag's deadline has passed or would pass before the work is done,
	// Overloaded if the queue is full, and Canceled if ctx has ended.
	Do(ctx context.Context, tag Tag, fn func()) error
	// Submit requests a dispatch slot for each ticket, and never blocks. See Ticket.
	Submit(tickets ...*Ticket)
	// Finish releases the dispatch slots of tickets whose work is done, and sets their State.
	Finish(tickets ...*Ticket)
	// Cancel withdraws a queued ticket, whose Ready is then never called. It returns false
	// if the ticket is not queued: Ready has been called, or is about to be.
	Cancel(t *Ticket) bool
	// TryAdmit admits a write if it need not wait; see Admit.
	TryAdmit(tag Tag) bool
	// Admit waits until the payload of a write may be read from its socket, which slows writers before they fill
	// memory. Errors are Do's. After a success, call Release once with the same tag when the payload is freed.
	Admit(ctx context.Context, tag Tag) error
	Release(tag Tag)
	// Free reports whether Do would probably run such work at once.
	Free(tag Tag) bool
	// State returns the device's state for such work. It is a single call because every reply needs it.
	State(tag Tag) State
	// Quantum returns the current size of a piece of work, in bytes. It is at most the constant Quantum for a
	// read, and at most mclock.MaxWrite for a write.
	Quantum(write bool) int
	// QuantumOf is the same for the reads of one class.
	QuantumOf(class layout.Class) int
	// BundleReads returns the most device reads that one piece of work should have now.
	BundleReads() int
	// Stats returns the statistics so far.
	Stats() mclock.Stats
}
