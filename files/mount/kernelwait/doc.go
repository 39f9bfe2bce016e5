// Package kernelwait bounds the waits of a mount for its notifications to the kernel.
//
// A request that needs a notification for correctness fails if the notification takes too long (Require). It continues
// without the notification only if no byte of the file depends on it (Prefer).
package kernelwait
