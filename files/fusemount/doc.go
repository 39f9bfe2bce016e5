// Package fusemount has what the mounts of datasets and of file systems share: mounting and unmounting, the server that
// reads the kernel's requests, the timeout and the errors of a request, and read-ahead.
//
// # Taking a mount over
//
// A mount lasts as long as any process has its device open, so another process can serve it: see [Connection]. Package remount
// starts those processes.
//
// The kernel delivers each request once, and before Linux 6.9 cannot be asked to resend it. So the server reads
// requests into shared memory, where they stay until they are answered. The next process asks the kernel which of them
// it still waits for. It serves writes and all idempotent requests again, and fails the others with EIO. That works on
// every kernel.
//
// The next process may have to wait for the cell before it has a file system. [Connection.ServeInterim] runs the server meanwhile, so
// that requests end by the same rules as in any outage.
//
// [Connection.Suspend] lets all requests finish first, except the waits for locks, which the next process repeats.
package fusemount
