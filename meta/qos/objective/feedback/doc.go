// Package feedback decides how far to slow other classes so that one class keeps its latency objective
// (docs/guides/qos.md#enforce-an-objective). It is pure: time is an argument.
//
// # Terms
//
//   - The protected class is the one with the objective. A request of it is late if it exceeds the objective's latency.
//   - The lower classes are those of lower weight. Only they are slowed.
//   - A ceiling is the rate limit that slows a lower class. Its floor is the lowest value that it may take.
//   - A step is one run of the control loop. There is at most one in each qos.ReportInterval.
//   - A miss is a share of late requests above what the objective allows. A cut is a reduction of a ceiling.
//   - The budget is the loop's setpoint: the share of late requests that it steers to.
//   - A tenant gets a temporary exemption if its requests are late even with every lower class at its floor.
//
// # The control loop
//
// A [Controller] steers the share of late requests. Each late request lowers a ceiling by a fixed factor and
// each timely one raises it a little, so the ceiling settles where that share is on budget. The reports of all
// servers are pooled, because one server sees too few requests to estimate a 99th percentile.
//
// Each chunk server also has a faster, local rate limiter (the guard of chunkd/sched/protect), which
// acts until this loop has caught up.
//
// controller.go collects the reports, step.go decides whether to slow down or speed up and by how much,
// ceilings.go applies that to a class, descent.go undoes a slowing that has not helped, and tenants.go finds the tenants that
// slowing does not help.
//
// # Invariants
//
//   - A class is slowed only while the classes of lower weight are at their floors, or too small to be the cause.
//   - A class that is too small to be the cause is not slowed.
//   - No ceiling is below its floor. The floor is high unless the servers themselves have measured a miss.
//   - A mild miss does not keep lowering a ceiling if the lower ceiling has as many late requests as the higher one.
//   - A miss that only clients see counts in full only once it has lasted for a second.
//   - A tenant that still misses the objective with every class at its floor no longer keeps them slowed.
//   - Ceilings apply only on servers at which the objective was missed.
//   - A ceiling does not change while its class pauses, so it applies to the next burst from the start.
package feedback
