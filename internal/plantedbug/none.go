//go:build !planted

package plantedbug

// Possible reports whether this build can have bugs planted.
const Possible = false

// Is reports whether a bug is planted. In this build it is always false.
func Is(Bug) bool { return false }

// Plant does nothing in this build.
func Plant(Bug) {}
