// Package yield has bulk work offer its processor to others, while somebody
// waits for short answers.
//
// A thread that wakes does not, as a rule, get a processor from the kernel before the
// one that has it is through with its time slice: milliseconds, behind somebody who
// copies, encodes or sends megabytes. An inference read wakes three threads on its way.
// Priorities don't help, since any thread of a Go program does any work. So bulk work
// goes in steps of some tens of microseconds, with sched_yield(2) after each and
// runtime.Gosched after some.
//
// That costs system calls, so it is done only while it is asked for. And a thread that
// computes without end takes a whole slice each time that it is offered one, so the time
// that goes to such threads is bounded.
package yield
