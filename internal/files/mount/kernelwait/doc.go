// Package kernelwait bounds the waits of a mount for its notifications to the kernel.
//
// A request that needs a notification to keep its promise fails if that takes too long (Require).
// It goes on without the notification only if no byte of the file depends on that (Prefer).
package kernelwait
