package cpuyield

import "golang.org/x/sys/unix"

// schedYield lets other threads run, which costs one short system call if none is ready. It
// bypasses the Go scheduler, to which it looks like any preemption by the kernel.
func schedYield() { unix.RawSyscallNoError(unix.SYS_SCHED_YIELD, 0, 0, 0) }
