package sched

import (
	"context"
	"time"

	"strake/chunkd/sched/mclock"
	"strake/internal/layout"
	"strake/internal/qos"
)

// Quantum is the most bytes of one piece of work: a large transfer is cut into
// pieces, between which others get their turn.
const Quantum = mclock.MaxQuantum

// Tag is what is known of a piece of work before it runs.
type Tag struct {
	Class    layout.Class
	Tenant   layout.TenantID
	Job      qos.JobID // 0 unless the job has a reservation
	Write    bool
	Part     bool      // of an operation that an earlier piece stands for
	Service  bool      // internal I/O, such as a list of headers: scheduled in its class, but does not activate the latency target
	Upkeep   bool      // of a rebuild or a scrub: unless it is urgent, it slows down while a latency target can't be met
	Bytes    int       // to transfer; a read at most Quantum, a write the longest unit
	Deadline time.Time // answered Deadline when it can't be done before; zero: none
}

func (t Tag) key() mclock.Key { return mclock.Key{Tenant: t.Tenant, Class: t.Class, Job: t.Job} }

// State is what a reply tells its client of the device.
type State struct {
	Load      int              // pieces that run or wait
	Quick     bool             // a class with a latency target is in use
	Restraint mclock.Restraint // whether the work has a limit, and waits for it
}

// Scheduler orders the work of one device. Safe for concurrent use.
type Scheduler interface {
	// Do waits for its turn, then runs fn on the caller's goroutine. Errors, with
	// fn not run: Deadline when the tag's passed or would pass before the work is
	// done, Overloaded when too many wait, Canceled when ctx ended.
	Do(ctx context.Context, tag Tag, fn func()) error
	// Submit asks for a turn for each ticket and never waits. See Ticket.
	Submit(tickets ...*Ticket)
	// Finish ends the turns of tickets whose work is done, and sets their State.
	Finish(tickets ...*Ticket)
	// Cancel withdraws a queued ticket, whose Ready is then never called. It returns false
	// if the ticket is not queued: Ready has been called, or is about to be.
	Cancel(t *Ticket) bool
	// TryAdmit admits a write when it need not wait, see Admit.
	TryAdmit(tag Tag) bool
	// Admit waits until the payload of a write may be read from its socket, which slows writers before they fill
	// memory. Errors are Do's. After a success, call Release once with the same tag when the payload is freed.
	Admit(ctx context.Context, tag Tag) error
	Release(tag Tag)
	// Free tells whether Do would probably run such work at once.
	Free(tag Tag) bool
	// State is how the device stands for such work. Each reply asks, so it is one call.
	State(tag Tag) State
	// Quantum is how many bytes a piece of work should have now: a read at most
	// Quantum, a write at most mclock.MaxWrite.
	Quantum(write bool) int
	// QuantumOf is the same for the reads of one class.
	QuantumOf(class layout.Class) int
	// Stats gives the figures so far.
	Stats() mclock.Stats
}
