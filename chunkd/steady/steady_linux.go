package steady

import (
	"context"
	"os"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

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

// Run tunes the runtime for a server with the given number of devices, until ctx ends. events returns a count
// that grows with the I/O of the server's devices. If the operator has set GOMAXPROCS, Run does nothing.
func Run(ctx context.Context, devices int, events func() uint64) {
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
