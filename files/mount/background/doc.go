// Package background counts a mount's work that outlives its request, so that a restart can wait until the mount is
// idle.
package background
