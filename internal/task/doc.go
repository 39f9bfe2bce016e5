// Package task lets a multi-step protocol be written once, as ordinary blocking code, and
// run both in production and in the deterministic simulation.
//
// Protocol code sleeps, spawns and waits through a [Runtime], and calls other processes
// through small interfaces that it declares itself. In production the Runtime is [Real]:
// goroutines and the system clock. The simulation uses package fiber, which runs one task
// at a time, in an order that the seed determines.
//
// # Rules for code that runs on a Runtime
//
//   - Block only in [Runtime.Wait], [Runtime.Sleep], the helpers of this package, or a call
//     to another process. Do not use a go statement, a blocking select or channel operation,
//     sync.Cond, sync.WaitGroup, errgroup or context.AfterFunc.
//   - Take the time, timeouts and random numbers from the Runtime. Measure leases with [Runtime.LeaseNow].
//   - A sync.Mutex is fine, if the task does not block while it holds it. To exclude others
//     across a blocking step, use a [Semaphore].
//   - Closing a channel, a send or receive that cannot block, atomics, context.WithCancel
//     and context.WithoutCancel are fine.
//   - Do not let the iteration order of a map decide the order of calls or spawns.
package task
