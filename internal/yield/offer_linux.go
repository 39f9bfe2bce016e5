package yield

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// offerProcessor offers it to other goroutines, then to other threads. The first also sets
// an idle thread to watch the sockets: the one that did may be this one, and then requests
// would go unseen until the work waits, or for 10 ms. Of the second the Go scheduler is not
// told, to which it is what any preemption by the kernel is.
func offerProcessor() {
	runtime.Gosched()
	unix.RawSyscallNoError(unix.SYS_SCHED_YIELD, 0, 0, 0)
}
