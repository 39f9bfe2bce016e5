// Package fiber is the task.Runtime of the deterministic simulation.
//
// A fiber is a coroutine that an event loop resumes. Exactly one runs at a time. After each
// event of a process, its [Runtime] resumes every fiber whose channel is ready or whose
// context has ended, oldest first, until all are blocked. So the order of all steps follows
// from the order of the loop's events.
//
// The Runtime polls, which is why tasks can signal each other with plain channels and
// contexts. In return, an event that may unblock a fiber must go through [Runtime.Do].
// Timers, [Runtime.Go] and the callback of [Runtime.Await] do that by themselves.
//
// Nothing here is safe for concurrent use.
package fiber
