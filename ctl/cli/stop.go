package cli

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"strake/ctl/hostio"
	"strake/internal/errs"
)

// A command stops within a second of a signal, in three steps. It has DefaultStopTimeout
// to finish work in flight, then one StopStep to release what it holds in the cell, and
// another to print its result. After that, Main returns without waiting for the command.
const (
	DefaultStopTimeout = 700 * time.Millisecond
	StopStep           = 100 * time.Millisecond
)

// stopped is the cause with which a signal ends a command's context.
type stopped struct {
	signal syscall.Signal
	at     time.Time
}

// Error implements error.
func (s stopped) Error() string { return "stopped by " + unix.SignalName(s.signal) }

// Unwrap gives the error its kind.
func (stopped) Unwrap() error { return errs.Canceled }

// shutsDownSlowly reports whether a command has no stop timeout after a signal. Such a command has clients
// to drain, or devices, volumes or processes to remove.
func shutsDownSlowly(cmd *cobra.Command) bool {
	return slices.ContainsFunc(strings.Fields(cmd.CommandPath()), func(word string) bool {
		return slices.Contains([]string{"serve", "dev", "attach", "detach", "bench"}, word)
	})
}

// SetStopTimeout sets how long work may continue after a signal; 0 means no limit.
func (a *App) SetStopTimeout(d time.Duration) { a.stopTimeout.Store(int64(d)) }

// interruptible runs a command until it returns its exit code, or until the stop timeout after a signal
// expires. The timeout covers calls that no context interrupts, such as a write to a full pipe. abandoned
// then reports the signal.
func (a *App) interruptible(cmd *cobra.Command, run func(context.Context) int, abandoned func(error)) int {
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !shutsDownSlowly(cmd) {
		a.SetStopTimeout(DefaultStopTimeout)
		if !signal.Ignored(syscall.SIGHUP) { // nohup ignores SIGHUP
			signals = append(signals, syscall.SIGHUP)
		}
	}
	ctx, stop := untilSignal(context.Background(), signals...)
	defer stop()
	limit, cancel := a.AfterSignal(ctx, 2*StopStep)
	defer cancel()
	code, err := hostio.Await(limit, func() (int, error) { return run(ctx), nil })
	if err == nil {
		return code
	}
	limit, cancel = context.WithTimeout(context.Background(), StopStep/2) // stderr may be the pipe that is blocking the command
	defer cancel()
	_ = hostio.Do(limit, func() error { abandoned(err); return nil })
	return ExitFailed
}

// untilSignal returns a context that ends with the first of the signals. A second
// one ends the process at once, as if it had not been caught.
func untilSignal(parent context.Context, which ...os.Signal) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(parent)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, which...)
	go func() {
		select {
		case s := <-signals:
			cancel(stopped{s.(syscall.Signal), time.Now()})
		case <-ctx.Done():
		}
		signal.Stop(signals)
	}()
	return ctx, func() { cancel(context.Canceled) }
}

// AfterSignal returns a context for what must still be done when a signal has ended ctx.
// It ends, with the same cause, once the stop timeout and extra have passed since the signal.
func (a *App) AfterSignal(ctx context.Context, extra time.Duration) (context.Context, context.CancelFunc) {
	work, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	undo := context.AfterFunc(ctx, func() {
		var s stopped
		timeout := time.Duration(a.stopTimeout.Load())
		if timeout == 0 || !errors.As(context.Cause(ctx), &s) {
			return
		}
		select {
		case <-time.After(time.Until(s.at.Add(timeout).Add(extra))):
			cancel(s)
		case <-work.Done():
		}
	})
	return work, func() {
		undo()
		cancel(nil)
	}
}

// Release runs a function that releases a resource in the cell. After a signal it waits only briefly, and
// then returns nil: the cell reclaims what an expired session held.
func (a *App) Release(ctx context.Context, f func() error) error {
	limit, cancel := a.AfterSignal(ctx, StopStep)
	defer cancel()
	if err := hostio.Do(limit, f); limit.Err() == nil {
		return err
	}
	return nil
}

// Interrupted reports whether err is the result of a signal that ended ctx.
func Interrupted(ctx context.Context, err error) bool {
	return errors.As(context.Cause(ctx), new(stopped)) && (errors.Is(err, errs.Canceled) || errors.Is(err, context.Canceled))
}

// nameSignal adds the signal to an error that only says that a context was canceled.
func nameSignal(ctx context.Context, err error) error {
	if !Interrupted(ctx, err) || errors.As(err, new(stopped)) {
		return err
	}
	return errs.Wrap(err, "%v", context.Cause(ctx))
}

// SurviveBrokenPipe makes writes to a closed standard output fail with EPIPE instead of
// killing the process, until the returned function is called.
func SurviveBrokenPipe() (undo func()) {
	ignored := make(chan os.Signal, 1)
	signal.Notify(ignored, syscall.SIGPIPE)
	return func() { signal.Stop(ignored) }
}

// stopGrace is how long a daemon may take to flush and release its volumes after a
// signal. Container runtimes wait 10 s or more.
const stopGrace = 8 * time.Second

// ShutdownContext returns a context for a daemon's shutdown: it ends stopGrace after ctx.
func ShutdownContext(ctx context.Context) (context.Context, context.CancelFunc) {
	work, cancel := context.WithCancel(context.WithoutCancel(ctx))
	undo := context.AfterFunc(ctx, func() {
		select {
		case <-time.After(stopGrace):
			cancel()
		case <-work.Done():
		}
	})
	return work, func() {
		undo()
		cancel()
	}
}
