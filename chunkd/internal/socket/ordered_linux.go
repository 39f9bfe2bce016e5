//go:build !race

package socket

// What the race detector is told of transfers; see ordered_race_linux.go.

func sends(uintptr) {}

func received(uintptr) {}
