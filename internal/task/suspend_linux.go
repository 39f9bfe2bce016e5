package task

import (
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// longestSuspension is the highest result of timeSuspended so far, in nanoseconds.
var longestSuspension atomic.Int64

// timeSuspended returns for how long the machine has been suspended since it started. Go's monotonic clock leaves that
// time out. The result never decreases.
func timeSuspended() time.Duration {
	var withSuspension, without unix.Timespec
	// In this order, a delay between the calls can only lower the difference. Neither call fails with a valid clock.
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &withSuspension)
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &without)
	measured := withSuspension.Nano() - without.Nano()
	for {
		known := longestSuspension.Load()
		if measured <= known || longestSuspension.CompareAndSwap(known, measured) {
			return time.Duration(max(known, measured))
		}
	}
}
