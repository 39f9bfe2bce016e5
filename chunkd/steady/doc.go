// Package steady tunes the Go runtime of a process that is a chunk server and nothing else.
//
// The runtime's monitor thread goes to sleep whenever the process is idle, and the next system call
// that may block wakes it. Submitting I/O is such a call. A server that is idle between requests
// would therefore pay two extra context switches for each one, which is a fifth of its CPU time.
//
// The monitor does not sleep while any processor (P) is in use; it slows down to a tick every 10 ms.
// So while the devices are busy, one goroutine holds a processor by sleeping in a system call. A slow
// monitor is also slow to take a processor back from a thread that waits for a drive, so the
// process gets spare processors for those threads.
package steady
