package yield

import "golang.org/x/sys/unix"

// offerProcessor offers the processor to other threads, which costs one short system call if
// none is ready. The Go scheduler is not told: to it, this is like any preemption by the kernel.
func offerProcessor() { unix.RawSyscallNoError(unix.SYS_SCHED_YIELD, 0, 0, 0) }
