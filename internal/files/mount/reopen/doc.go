// Package reopen connects the two attempts of an open that a mount has made the kernel restart.
//
// The kernel repeats a system call after ESTALE, but only once, and does not mark the second
// attempt. So a [Table] recognizes that by its thread, name and flags, and keeps the file that was
// opened for it in advance. If the second attempt comes after the table has given it up, it counts
// as a first one, and the open may fail with ESTALE.
package reopen
