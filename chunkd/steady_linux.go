package chunkd

import (
	"context"
	"os"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// This file tunes the Go runtime of a process that is a chunk server and nothing else.
//
// The runtime's monitor thread goes to sleep whenever the process is idle, and the next system call
// that may block wakes it. Submitting I/O is such a call. A server that is idle between requests
// would therefore pay two extra context switches for each one, which is a fifth of its CPU time.
//
// The monitor does not sleep while any processor (P) is in use; it slows down to a tick every 10 ms.
// So while the devices are busy, one goroutine holds a processor by sleeping in a system call. A slow
// monitor is also slow to take a processor back from a thread that waits for a drive, so the
// process gets spare processors for those threads.

const (
	// sleepInterval is shorter than the 10 ms after which the monitor takes a processor from a system call.
	sleepInterval = 8 * time.Millisecond
	// The load is sampled every period. A processor is held only if there were at least busyEvents events.
	period     = 12 * sleepInterval
	busyEvents = 24
	// sparePerDevice counts a device's spare processors: one for the engine's thread, one for a sync of the
	// log or the index, and one for a sync of a data file.
	sparePerDevice = 3
)

// steadyRuntime tunes the runtime for a server with the given number of devices, until ctx ends. events returns a count
// that grows with the I/O of the server's devices. If the operator has set GOMAXPROCS, steadyRuntime does nothing.
func steadyRuntime(ctx context.Context, devices int, events func() uint64) {
	if os.Getenv("GOMAXPROCS") != "" {
		return
	}
	runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + 1 + sparePerDevice*devices)
	defer runtime.SetDefaultGOMAXPROCS()
	for last := events(); ctx.Err() == nil; {
		now := events()
		if now-last >= busyEvents {
			holdProcessor()
		} else {
			select {
			case <-ctx.Done():
			case <-time.After(period):
			}
		}
		last = now
	}
}

// holdProcessor sleeps for a period without releasing its processor.
func holdProcessor() {
	for range period / sleepInterval {
		length := unix.NsecToTimespec(int64(sleepInterval))
		_ = unix.Nanosleep(&length, nil) // a signal only shortens the sleep
		runtime.Gosched()                // otherwise the monitor treats the goroutine as having run too long
	}
}
