// Package leader connects the controllers of the metadata leader, and runs them for a term.
//
// Each controller is a type of its own, with its own lock, in a package of meta:
//
//	consensus    proposes commands and reads the state
//	fleet        heartbeats, probes and calls to chunk servers
//	session      client events, snapshot barriers, the budget for moves
//	space        how much each volume may allocate, and whose garbage is urgent
//	space/alloc  segment allocation
//	repair       the planner, finalization, deletion, rebuilds and orphans
//	qos/share    reservations and the devices' shares of them
//	eventlog     recent events
//
// They block only through a task.Runtime, so the simulator runs this same code.
//
// # Time
//
// The timeouts of sessions and servers use the leader's monotonic clock. A session stays open while it is
// renewed within its TTL, and a chunk server is up while its heartbeats arrive in this term. A new leader
// restarts all timeouts. A server whose first heartbeat has not arrived yet gets no new segment, but is not
// marked down.
//
// # Tasks
//
// [Leader.Lead] runs a loop that wakes every Timing.Control and when the state changes. It
// asks the planner for tasks and spawns each; the planner limits their number. The end of
// the term cancels them, and Lead waits for them. [Leader.Applied] is called by the state
// machine's goroutine: it takes short locks and never waits.
package leader
