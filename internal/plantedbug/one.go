//go:build planted

package plantedbug

// Possible tells whether this build can have bugs planted.
const Possible = true

var planted Bug // set while nothing runs

// Is tells whether a bug is planted.
func Is(b Bug) bool { return planted == b }

// Plant plants one bug in place of the one before. Nothing may run meanwhile.
func Plant(b Bug) { planted = b }
