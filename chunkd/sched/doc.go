// Package sched decides when work on a device is dispatched.
//
// A Scheduler sits between the requests of all connections and one device. Work waits in the scheduler rather than
// in the device or the page cache, because only there can it still be reordered. There are two implementations.
// QoS serves tenants and classes by their reservations, weights and limits; it is the shell around package mclock,
// which makes the decisions. FIFO serves in order of arrival, as a baseline for comparison.
//
// Invariants:
//
//	I1  The number of running pieces of work is at most the scheduler's width (for QoS,
//	    plus the few that mclock allows beyond it). The queue is bounded.
//	I2  Do runs fn exactly once, on the caller's goroutine, or returns an error
//	    and never runs it.
//	I3  Without contention, Do allocates nothing and wakes no goroutine. With contention,
//	    it allocates only when more callers wait than ever before.
//	I4  Each submitted Ticket is either canceled or has its Ready called exactly once,
//	    without the mutex. Tickets and calls of Do share one queue.
//
// Concurrency. One mutex guards everything, and is never held while work runs or waits. A dispatch slot is granted
// under it, through the waiter's channel (capacity 1). A waiter that is canceled or times out removes itself under
// the same mutex, and returns any slot that it was granted meanwhile. No goroutine is started: while work waits
// for a limit, a timer grants the slots.
//
// # Design notes
//
//   - A flow can save 250 ms of its limit as burst credit, because a load with a low queue depth moves from
//     device to device. A full second would let other loads exceed their limit by a tenth.
//   - A device's share of a cell-wide rate changes only when it moves by an eighth or more,
//     because each change restarts the accounting.
//   - The store's own writes (log, index, moves) are one flow with the default weight,
//     since a group commit serves many classes. Unscheduled, they would block small reads;
//     at the background weight, the log would fill up.
//   - Rebuilds and scrubs are paced by the delay of their own requests. That includes waits
//     for a CPU or a bus, and gives thousands of samples where the affected reads give few.
package sched
