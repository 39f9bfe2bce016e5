// Package background counts the work of a mount that goes on after its request, so that a restart
// can wait until the mount is idle.
package background
