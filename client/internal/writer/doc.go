// Package writer appends to the log of one volume, for the client that holds its lease. It
// is the shell around the two pure state machines of package write: the data core and the
// map writer. It gives them events and carries out their actions: it encodes and sends
// stripes, syncs devices, allocates and seals segments, writes map checkpoints and answers
// snapshot barriers.
//
// # The path of a write
//
//  1. [Writer.WriteAt] (writeat.go) locks the range, copies the data into a buffer and calls
//     [Writer.Submit].
//  2. Submit (submit.go) takes the lock, gives the write to the core and the volume map, and
//     collects the core's actions (actions.go). Those that touch only memory happen there.
//  3. The others become jobs, which run after the lock is released (jobs.go). A stripe's job
//     encodes it and sends each participant its unit (flight.go).
//  4. Each reply is an event for the core. After the last one, the core reports the write
//     done, and the caller's [Completion] finishes.
//
// A caller runs the jobs that its own event causes. A connection's goroutine runs only small
// jobs and hands large ones to workers.
//
// # Locking
//
// The Writer guards its state with the mutex of its volmap.Map, so that a write gets its place
// in the log and in the map in one step. Nothing blocks while that mutex is held. The job
// queue, the timer, the range lock and the request counts have leaf mutexes of their own.
// A semaphore admits one map checkpoint at a time.
//
// The package follows the rules of package task, so the simulation runs it unchanged.
package writer
