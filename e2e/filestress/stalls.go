package filestress

import (
	"fmt"
	"os"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// openStall is how long a thread must stall before its open of a changing name may fail with ESTALE.
const openStall = 1500 * time.Millisecond

// openPath is open with retryIfStalled, in a scene that removes and replaces names.
func (w *worker) openPath(path string, flags int) (int, error) {
	open := func() (int, error) { return unix.Open(path, flags, 0o644) }
	if w.churn == 0 {
		return open()
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	return w.retryIfStalled(runQueueWait, open)
}

// retryIfStalled retries an open that failed because its own thread stalled, and counts the retry. Waiting
// for the mount is not a stall, however long it takes.
func (h *history) retryIfStalled(stalled func() time.Duration, open func() (int, error)) (int, error) {
	before := stalled()
	fd, err := open()
	if err == unix.ESTALE && stalled()-before >= openStall {
		h.StalledOpens++
		return open()
	}
	return fd, err
}

// runQueueWait returns how long the thread has waited for a processor, or 0 if the kernel does not say.
func runQueueWait() (waited time.Duration) {
	var ran time.Duration
	text, _ := os.ReadFile("/proc/thread-self/schedstat")
	_, _ = fmt.Sscan(string(text), &ran, &waited)
	return waited
}
