// Package cpuyield makes bulk work yield the CPU at short intervals while latency-sensitive requests
// are in flight.
//
// A thread that wakes up usually waits until the running thread has used its time slice. That takes
// milliseconds if the running thread copies, encodes or sends megabytes, and one inference read
// wakes three threads. Thread priorities do not help, because Go runs any goroutine on any thread.
// Bulk work therefore proceeds in steps of some tens of microseconds. It calls sched_yield(2) after
// each step, and runtime.Gosched after some of them.
//
// Yielding costs system calls, so it happens only for a short time after [Yielder.Ask]. A CPU-bound
// thread takes a whole time slice whenever bulk work yields to it, so the package limits the share
// of time that bulk work loses in this way.
package cpuyield
