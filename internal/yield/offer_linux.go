package yield

import "golang.org/x/sys/unix"

// offerProcessor does not tell the Go scheduler, to which it is what any preemption by
// the kernel is.
func offerProcessor() { unix.RawSyscallNoError(unix.SYS_SCHED_YIELD, 0, 0, 0) }
