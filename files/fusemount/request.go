package fusemount

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/internal/call"
	"strake/internal/errs"
	"strake/internal/iotimeout"
)

const (
	// killInterval is how often a blocked request checks whether its process has been killed.
	killInterval = 250 * time.Millisecond
	// exitTimeout is how long a process that exits normally waits for the commit of the files that it left open. The
	// wait must be limited, because the kernel ignores even SIGKILL during it. The limit is longer than a failover and
	// than a node's session, and shorter than the minute after which Slurm drains a node.
	exitTimeout = 30 * time.Second
	// repeatWindow is how soon after a failed request the kernel sends the one that follows from it.
	repeatWindow = 200 * time.Millisecond
)

// Requests serves the requests of one mount. It is safe for concurrent use.
type Requests struct {
	ctx     context.Context // ends with the mount
	cancel  context.CancelFunc
	timeout time.Duration
	// timedOut holds the files whose requests have just timed out. The kernel repeats a failed read-ahead page by
	// page, which would multiply the timeout of the caller's one read.
	timedOut recentSet
	// exitTimedOut holds the exiting threads whose wait has just timed out.
	exitTimedOut recentSet
	callers      callers
	stalls       *call.StallMeter
	log          *slog.Logger
	*readAhead
}

// Stalls receives the time in which at least one request was waiting.
type Stalls interface{ ReportStall(time.Duration) }

// NewRequests returns a Requests that the caller must close. A timeout of 0 means no timeout, and stalls
// may be nil.
func NewRequests(ctx context.Context, timeout time.Duration, stalls Stalls, log *slog.Logger) *Requests {
	r := &Requests{timeout: timeout, log: log}
	r.ctx, r.cancel = context.WithCancel(ctx)
	r.readAhead = newReadAhead(func() (context.Context, context.CancelFunc) { return WithTimeout(r.ctx, timeout) })
	if stalls != nil {
		r.stalls = call.NewStallMeter(stalls.ReportStall)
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
// and any other error is logged. To count the request against its latency objective, serve calls call.End.
func (r *Requests) Run(in *fuse.InHeader, serve func(context.Context) error) fuse.Status {
	if r.timeout > 0 && r.timedOut.recently(in.NodeId) {
		return fuse.EIO
	}
	ctx, cancel := WithTimeout(call.WithCaller(r.ctx, r.callers.identify(in)), r.timeout)
	defer cancel()
	defer r.stalls.Begin().End()
	thread, exitWait := in.Pid, exitTimeout
	if r.exitTimedOut.recently(uint64(thread)) { // it does not wait again for each of its files
		exitWait = 0
	}
	watcher := time.AfterFunc(killInterval, func() {
		r.watch(ctx, thread, exitWait)
		cancel()
	})
	defer watcher.Stop()
	return r.status(ctx, in, serve(call.Begin(ctx, time.Now())))
}

// RunUntil is Run for a request that waits for other programs, and not for the cell. It has no timeout, and ends when a
// signal closes interrupt.
func (r *Requests) RunUntil(interrupt <-chan struct{}, in *fuse.InHeader, serve func(context.Context) error) fuse.Status {
	ctx, cancel := context.WithCancel(WithThread(r.ctx, in.Pid))
	defer cancel()
	go func() {
		select {
		case <-interrupt:
			cancel()
		case <-ctx.Done():
		}
	}()
	return r.status(ctx, in, serve(ctx))
}

// status returns the answer to a request that has ended with an error, or with none.
func (r *Requests) status(ctx context.Context, in *fuse.InHeader, err error) fuse.Status {
	switch errno, bare := err.(syscall.Errno); {
	case err == nil || bare:
		return fuse.Status(errno)
	case errors.Is(ctx.Err(), context.Canceled):
		return fuse.EINTR
	case r.timeout > 0 && (ctx.Err() != nil || errors.Is(err, errs.Deadline)):
		r.timedOut.add(in.NodeId)
	}
	r.log.Error("request failed", "pid", in.Pid, "err", err, "hint", errs.HintOf(err))
	if errs.KindOf(err) == errs.NoSpace {
		return fuse.Status(syscall.ENOSPC)
	}
	return fuse.EIO
}

// WithTimeout returns the context of a request. A timeout of 0 means no timeout.
func WithTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if timeout > 0 {
		return iotimeout.With(ctx, timeout)
	}
	return context.WithCancel(ctx)
}

// watch returns when a request has ended, or when its thread should no longer wait for it. The kernel keeps even a
// killed thread until its request is answered. Interrupts do not help: any signal sends one, and direct reads get none.
func (r *Requests) watch(ctx context.Context, thread uint32, exitWait time.Duration) {
	for waited := killInterval; ; waited += killInterval {
		switch exitStateOf(thread) {
		case killed:
			return
		case exiting:
			if waited >= exitWait {
				r.log.Warn("a process has exited before its files were committed; that continues without it", "pid", thread)
				r.exitTimedOut.add(uint64(thread))
				return
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(killInterval):
		}
	}
}

// recentSet remembers numbers for repeatWindow.
type recentSet struct {
	mu sync.Mutex
	at map[uint64]time.Time // guarded by mu
}

func (t *recentSet) add(number uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.at == nil {
		t.at = map[uint64]time.Time{}
	}
	maps.DeleteFunc(t.at, func(_ uint64, at time.Time) bool { return time.Since(at) > repeatWindow })
	t.at[number] = time.Now()
}

func (t *recentSet) recently(number uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return time.Since(t.at[number]) <= repeatWindow
}
