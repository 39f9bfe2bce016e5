package steady

import (
	"context"
	"os"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// nap is shorter than the 10 ms after which the monitor takes a processor from a system call.
	nap = 8 * time.Millisecond
	// The load is sampled every period, and is worth the naps from busyEvents on.
	period     = 12 * nap
	busyEvents = 24
	// sparePerDevice is for the engine's thread, a sync of the log or the index, and one of a data file.
	sparePerDevice = 3
)

// Run tunes the runtime for a server with so many devices, until ctx ends. events returns a count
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
	for range period / nap {
		length := unix.NsecToTimespec(int64(nap))
		_ = unix.Nanosleep(&length, nil) // a signal only shortens the nap
		runtime.Gosched()                // or the monitor takes the goroutine for one that has run too long
	}
}
