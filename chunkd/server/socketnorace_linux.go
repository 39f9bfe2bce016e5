//go:build !race

package server

// Only the race detector needs these annotations; see race_linux.go.

func annotateSend(uintptr) {}

func annotateReceive(uintptr) {}
