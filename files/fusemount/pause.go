package fusemount

import (
	"context"
	"errors"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"strake/internal/errs"
	"strake/internal/task"
)

// A pause waits for the requests in progress. One of those may itself wait for a request that has not been read, as when it drops
// a page that is being filled. So a pause that takes too long is aborted, and retried with a longer timeout.
const (
	firstPauseTimeout = 100 * time.Millisecond
	maxPauseTimeout   = 3 * time.Second
	// betweenPauses is how long the mount serves requests before the next attempt.
	betweenPauses = 100 * time.Millisecond
	pausePolling  = time.Millisecond
)

// Suspender is a file system with state that the next process needs.
type Suspender interface {
	// Suspend puts that state into the ledger, while no request is in progress. If it fails, the file system works as before.
	// It returns ErrNotIdle if it needs further requests first.
	Suspend(ctx context.Context) error
}

// ErrNotIdle is the error of a Suspender that should be asked again.
var ErrNotIdle = errors.New("the file system is not idle")

// Suspend permanently stops serving the mount, so that another process can take it over without any program
// noticing. If it fails, the mount works as before.
func (c *Connection) Suspend(ctx context.Context) error {
	for timeout := firstPauseTimeout; ; timeout = min(2*timeout, maxPauseTimeout) {
		err := c.server.suspend(ctx, timeout)
		if err == nil {
			return nil
		}
		c.server.resume()
		if err != ErrNotIdle {
			return err
		}
		if task.Real.Sleep(ctx, betweenPauses) != nil {
			return errs.New(errs.Busy, "", "the mount's requests have not finished").WithHint("check the cell with `strake status`, and try again")
		}
	}
}

func (s *server) suspend(ctx context.Context, timeout time.Duration) error {
	s.pause()
	for deadline := time.Now().Add(timeout); ; time.Sleep(pausePolling) {
		s.mu.Lock()
		workers, readers, ended := s.workers, s.readers, s.ended
		s.mu.Unlock()
		if ended {
			return errs.New(errs.NotFound, "", "it has been unmounted")
		}
		if workers == 0 {
			break
		}
		if time.Now().After(deadline) {
			return ErrNotIdle
		}
		if readers > 0 {
			interruptThreads()
		}
	}
	if fs, ok := s.fs.(Suspender); ok {
		return fs.Suspend(ctx)
	}
	return nil
}

// pause makes the workers end after their requests, and ends the waits for locks without an answer.
func (s *server) pause() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended {
		return
	}
	s.paused = true
	s.kernel.arrivals.setStopped(true)
	_ = unix.SetNonblock(s.device, true) // It fails only for a descriptor that is closed.
	for _, wait := range s.waits {
		wait.parked = true
		wait.cancel()
	}
}

func (s *server) resume() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended {
		return
	}
	s.paused = false
	s.kernel.arrivals.setStopped(false)
	_ = unix.SetNonblock(s.device, false) // It fails only for a descriptor that is closed.
	s.run(s.parked)
	s.parked = nil
}

// interruptThreads makes the kernel restart the system calls in which the process waits, so that the readers notice that the device
// no longer blocks. Go's runtime ignores a SIGURG that it has not asked for.
func interruptThreads() {
	threads, _ := os.ReadDir("/proc/self/task") // Without the list, the readers end with their next requests.
	for _, entry := range threads {
		if thread, err := strconv.Atoi(entry.Name()); err == nil {
			_ = unix.Tgkill(os.Getpid(), thread, unix.SIGURG) // The thread may have ended.
		}
	}
}
