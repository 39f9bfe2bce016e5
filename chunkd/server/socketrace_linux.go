//go:build race

package server

import "syscall"

// Package syscall annotates Write and Read, so that the race detector knows that a send happens
// before the matching receive. A rawSocket makes raw system calls, which lack those annotations.
// A test with both ends in one process would therefore report false races. The functions below
// restore the annotations by transferring zero bytes through package syscall.

// annotateSend must be called before a raw send.
func annotateSend(fd uintptr) { _, _ = syscall.Write(int(fd), nil) }

// annotateReceive must be called after a raw receive.
func annotateReceive(fd uintptr) { _, _ = syscall.Read(int(fd), nil) }
