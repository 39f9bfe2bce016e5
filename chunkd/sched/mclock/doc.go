// Package mclock decides in which order a device serves the work of all tenants
// and classes, and how much of it at once.
//
// It implements mClock (Gulati, Merchant, Varman: mClock: Handling Throughput Variability for Hypervisor IO
// Scheduling, OSDI 2010), with one Core for each device. The work of one tenant in one class is a flow, regardless
// of the connections it arrives on. A flow has a reservation (served before any share by weight), a weight (its
// share of the rest) and a limit.
//
// The core is pure. Time is an argument, measured from any fixed origin. No call blocks, and the same calls
// produce the same results. The core is not safe for concurrent use; its shell, package sched, holds a mutex
// around each call.
//
// Tags. Each flow carries the start tags of its next request:
//
//	R  when its reservation is due     next = R + bytes/rate (and + ops/rate)
//	L  when its limit allows it        next = L + bytes/rate (and + ops/rate)
//	P  its position by weight          next = P + cost/weight
//
// R and L are kept separately for bytes and for operations. The later of the two applies, so that a reservation or
// limit on both holds for any mix of sizes. Next serves the flow with the smallest R that is due. If none is due,
// it serves the smallest P among the flows whose L is due. A request served by weight does not change R (the
// paper's `reduce R tags`), but a request served by reservation advances P. A flow therefore gets the larger of
// its reservation and its share, not their sum.
//
// A job with a reservation has a flow inside that of its tenant and class: see job.go.
//
// The cost of a request is its measured device time; see Cost. Rates count bytes and operations at the device.
//
// The implementation differs from the paper in three ways. First, P is virtual time (start-time fair queueing)
// rather than wall time, so a flow that becomes active again need not shift the tags of all the others. Second, a
// tag may lag behind the clock only by a named bound (catchUp, slack, burst). Otherwise a flow that was delayed
// for a second would then delay all the others for a second. Third, at least a twentieth of the device is shared
// by weight even if it is overcommitted (floorShare), so that no flow starves when admission control overestimates
// the capacity.
//
// The width, which is the number of requests in flight at the device, adapts to latency. It grows while most
// requests meet the smallest latency target of the classes in use, and shrinks when they do not. It never falls
// below what keeps the device busy, which is derived from the latency of a request on an otherwise idle device. A
// few requests of a class with a target may run beyond the width (urgent).
//
// The maximum size of a piece of work (Quantum) adapts to the same target, as long as smaller pieces are faster.
// It goes below 128 KiB only on a device that misses the target by far, because small pieces cost CPU time
// (pieceTarget). If that is not enough, because the CPUs or a bus are the bottleneck, rebuilds and scrubs are
// slowed down (Rest).
//
// Invariants (Check names the one that is broken):
//
//	I1  A request is idle, queued, at the gate, or running; Waiting and Running
//	    count them.
//	I2  A tenant's flow with queued requests, its jobs' included, is in exactly one of the heaps `limit` and
//	    `weight`, in `reserve` if and only if it has a reservation, and in
//	    `urgency` if and only if it is in `weight` and its class has a latency
//	    target. A flow without queued requests is in no heap.
//	I3  A flow in `limit` is not due before its key; heaps are ordered.
//	I4  The bytes admitted through a flow's gate are within its bound, unless they
//	    belong to a single request. The first request at the gate does not fit.
//	I5  Requests of one flow are dispatched in the order of arrival.
//	I6  A job's flow with queued requests is in its parent's heap `jobs`, and in
//	    `reserve` if it has a reservation. It is in no other heap.
package mclock
