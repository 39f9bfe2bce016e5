package reconnect

import (
	"context"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	throttleTick = 4 * time.Millisecond
	// maxCredit is the processor time that an idle process can save up.
	maxCredit = 10 * time.Millisecond
)

// cpuTime returns the processor time that a process has used, or 0 if it has ended.
func cpuTime(pid int) time.Duration {
	const schedulerClock = 2 // as in clock_getcpuclockid(3)
	var used unix.Timespec
	_ = unix.ClockGettime(int32(^pid<<3|schedulerClock), &used)
	return time.Duration(used.Nano())
}

// throttle holds a process to a share of one core until ctx ends. It uses signals, which need no privileges.
func throttle(ctx context.Context, pid int, share float64) {
	defer syscall.Kill(pid, syscall.SIGCONT)
	var credit time.Duration
	last, used := time.Now(), cpuTime(pid)
	for ctx.Err() == nil {
		time.Sleep(throttleTick)
		now, total := time.Now(), cpuTime(pid)
		earned := time.Duration(float64(now.Sub(last)) * share)
		credit = min(credit+earned-(total-used), maxCredit)
		last, used = now, total
		signal := syscall.SIGCONT
		if credit < 0 {
			signal = syscall.SIGSTOP
		}
		_ = syscall.Kill(pid, signal) // The cell reports a server that has ended.
	}
}
