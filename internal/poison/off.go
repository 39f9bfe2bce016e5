//go:build !poison

package poison

// Released does nothing in this build.
func Released([]byte) {}

// Handoff does nothing in this build.
func Handoff() {}
