package fusemount

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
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
	"strake/internal/stall"
)

const (
	// killInterval is how often a blocked request checks whether its process has been killed.
	killInterval = 250 * time.Millisecond
	// repeatWindow is how soon after a failed read the kernel asks for the same data again.
	repeatWindow = 200 * time.Millisecond
)

// Requests serves the requests of one mount. It is safe for concurrent use.
type Requests struct {
	ctx      context.Context // ends with the mount
	cancel   context.CancelFunc
	timeout  time.Duration
	timedOut timeouts
	stalls   *stall.Meter
	log      *slog.Logger
	*readAhead
}

// Stalls receives the time in which at least one request was waiting.
type Stalls interface{ ReportStall(time.Duration) }

// NewRequests returns a Requests that the caller must close. A timeout of 0 is none, and stalls may be nil.
func NewRequests(ctx context.Context, timeout time.Duration, stalls Stalls, log *slog.Logger) *Requests {
	r := &Requests{timeout: timeout, log: log}
	r.ctx, r.cancel = context.WithCancel(ctx)
	r.readAhead = newReadAhead(func() (context.Context, context.CancelFunc) { return WithTimeout(r.ctx, timeout) })
	if stalls != nil {
		r.stalls = stall.New(stalls.ReportStall)
	}
	return r
}

// Close ends the prefetches. No request may be in progress.
func (r *Requests) Close() {
	r.cancel()
	r.running.Wait()
	r.stalls.Flush()
}

// Run serves one request. The request waits until the cell can serve it, the timeout passes or
// its process is killed. Other signals do not interrupt it, as on a disk. A bare syscall.Errno is the answer,
// and any other error is logged.
func (r *Requests) Run(in *fuse.InHeader, serve func(context.Context) error) fuse.Status {
	if r.timeout > 0 && r.timedOut.recently(in.NodeId) {
		return fuse.EIO
	}
	ctx, cancel := WithTimeout(r.ctx, r.timeout)
	defer cancel()
	defer r.stalls.Begin().End()
	pid := in.Pid
	defer time.AfterFunc(killInterval, func() { cancelIfKilled(ctx, cancel, pid) }).Stop()
	err := serve(ctx)
	switch errno, bare := err.(syscall.Errno); {
	case err == nil || bare:
		return fuse.Status(errno)
	case errors.Is(ctx.Err(), context.Canceled):
		return fuse.EINTR
	case r.timeout > 0 && (ctx.Err() != nil || errors.Is(err, errs.Deadline)):
		r.timedOut.add(in.NodeId)
	}
	r.log.Error("request failed", "err", err, "hint", errs.HintOf(err))
	if errs.KindOf(err) == errs.NoSpace {
		return fuse.Status(syscall.ENOSPC)
	}
	return fuse.EIO
}

// WithTimeout returns the context of a request. A timeout of 0 is none.
func WithTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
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

// Dying reports whether a thread is exiting because of a signal. The kernel then closes its files.
func Dying(pid uint32) bool {
	const flagsField, signaled = 6, 0x400 // counted from the field after the name; PF_SIGNALED
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
	if len(fields) <= flagsField {
		return false
	}
	flags, _ := strconv.ParseUint(string(fields[flagsField]), 10, 64)
	return flags&signaled != 0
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
