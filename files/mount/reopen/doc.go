// Package reopen connects the two attempts of an open that a mount has made the kernel restart.
//
// The kernel repeats a system call after ESTALE, but only once, and does not mark the second
// attempt. So a [Table] recognizes the second attempt by its thread, its flags and its lookups, and keeps
// the file that was opened for it in advance.
//
// Nor does the kernel notify the mount when it fails a second attempt by itself. The thread's next open may
// then look just like that attempt, although it has come through a cached name. So the table cannot
// keep the file for long. But neither a timer nor a crash ends a restart: they only make it late. The
// mount checks the path of a late open again, and answers ESTALE only if the path has changed.
package reopen
