package mount

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/internal/errs"
	"strake/internal/iotimeout"
)

const (
	// killInterval is how often a blocked request checks whether its process has been killed.
	killInterval = 250 * time.Millisecond
	// repeatWindow is how soon after a failed read the kernel asks for the same data again.
	repeatWindow = 200 * time.Millisecond
)

// run serves one request. The request waits until the cell can serve it, the timeout passes or
// its process is killed. Other signals do not interrupt it, as on a disk.
func (f *fileSystem) run(in *fuse.InHeader, serve func(context.Context) error) fuse.Status {
	if f.timeout > 0 && f.timedOut.recently(in.NodeId) {
		return fuse.EIO
	}
	ctx, cancel := withTimeout(f.ctx, f.timeout)
	defer cancel()
	defer f.stalls.Begin().End()
	pid := in.Pid
	defer time.AfterFunc(killInterval, func() { cancelIfKilled(ctx, cancel, pid) }).Stop()
	err := serve(ctx)
	switch {
	case err == nil:
		return fuse.OK
	case errors.Is(ctx.Err(), context.Canceled):
		return fuse.EINTR
	case f.timeout > 0 && (ctx.Err() != nil || errors.Is(err, errs.Deadline)):
		f.timedOut.add(in.NodeId)
	}
	f.log.Error("request failed", "err", err)
	return fuse.EIO
}

func withTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if timeout > 0 {
		return iotimeout.With(ctx, timeout)
	}
	return context.WithCancel(ctx)
}

// cancelIfKilled watches a blocked request, because the kernel keeps even a killed process until
// it is answered. Interrupts do not help: any signal sends one, and direct reads get none.
func cancelIfKilled(ctx context.Context, cancel func(), pid uint32) {
	for !killed(pid) {
		select {
		case <-ctx.Done():
			return
		case <-time.After(killInterval):
		}
	}
	cancel()
}

var pendingSignals = regexp.MustCompile(`(?m)^(?:Sig|Shd)Pnd:\s*([0-9a-f]+)$`)

// killed reports whether SIGKILL is pending for a thread, which is how the kernel delivers any
// fatal signal. A thread in a PID namespace that the mount cannot see has the ID 0.
func killed(pid uint32) bool {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	for _, match := range pendingSignals.FindAllSubmatch(status, -1) {
		if mask, _ := strconv.ParseUint(string(match[1]), 16, 64); mask&(1<<(syscall.SIGKILL-1)) != 0 {
			return true
		}
	}
	return false
}

// timeouts remembers the files whose requests have just timed out. The kernel repeats a failed
// read-ahead page by page, which would multiply the timeout of the caller's one read.
type timeouts struct {
	mu sync.Mutex
	at map[uint64]time.Time // guarded by mu
}

func (t *timeouts) add(node uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.at == nil {
		t.at = map[uint64]time.Time{}
	}
	maps.DeleteFunc(t.at, func(_ uint64, at time.Time) bool { return time.Since(at) > repeatWindow })
	t.at[node] = time.Now()
}

func (t *timeouts) recently(node uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return time.Since(t.at[node]) <= repeatWindow
}
