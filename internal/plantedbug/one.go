//go:build planted

package plantedbug

// Possible reports whether this build can have bugs planted.
const Possible = true

var planted Bug // set while nothing runs

// Is reports whether a bug is planted.
func Is(b Bug) bool { return planted == b }

// Plant plants a bug, replacing the previous one. No other code may be running.
func Plant(b Bug) { planted = b }
