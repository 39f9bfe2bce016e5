package vfs

import (
	"errors"
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// PreciseClock sleeps with a precision of some tens of microseconds. Go's own timers fire a millisecond late in an
// idle process, because the runtime waits for them in epoll_wait, which has millisecond resolution. An emulated
// device with a latency of 100 us would be ten times too slow.
//
// So each sleep waits for a kernel timer through the network poller, as for a socket. A sleeping goroutine holds
// no thread and, more importantly, none of the Go scheduler's few processors, which runnable work needs. A sleep
// costs the wake-up and one system call, which bypasses the Go scheduler because it never blocks.
type PreciseClock struct {
	idle chan *timer // timers that are not in use
}

var _ Clock = (*PreciseClock)(nil)

// idleTimers bounds the number of pooled timers. More are created if more goroutines sleep at once.
const idleTimers = 64

// NewPreciseClock returns a clock. It keeps up to 64 file descriptors open.
func NewPreciseClock() *PreciseClock { return &PreciseClock{make(chan *timer, idleTimers)} }

// Now implements Clock.
func (*PreciseClock) Now() time.Time { return time.Now() }

// Sleep implements Clock.
func (c *PreciseClock) Sleep(d time.Duration) {
	if d <= 0 {
		return
	}
	end := time.Now().Add(d)
	t, err := c.timer()
	if err != nil {
		time.Sleep(d) // out of descriptors: fall back to an imprecise sleep
		return
	}
	if err := t.sleep(end); err != nil {
		_ = t.file.Close()
		time.Sleep(time.Until(end))
		return
	}
	select {
	case c.idle <- t:
	default:
		_ = t.file.Close()
	}
}

// timer returns a timer for the caller's exclusive use.
func (c *PreciseClock) timer() (*timer, error) {
	select {
	case t := <-c.idle:
		return t, nil
	default:
		return newTimer()
	}
}

// timer is a kernel timer. It belongs to one sleeper at a time.
type timer struct {
	file *os.File
	conn syscall.RawConn
	over func(fd uintptr) bool // created once, so that sleeping allocates nothing
	end  time.Time
	err  error
}

func newTimer() (*timer, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, err
	}
	t := &timer{file: os.NewFile(uintptr(fd), "timer")}
	t.over = t.arm
	if t.conn, err = t.file.SyscallConn(); err != nil {
		return nil, errors.Join(err, t.file.Close())
	}
	return t, nil
}

// sleep waits until end. It need not read from the timer, because setting a timer again clears its expirations.
func (t *timer) sleep(end time.Time) error {
	t.end, t.err = end, nil
	if err := t.conn.Read(t.over); err != nil {
		return err
	}
	return t.err
}

// arm reports whether the sleep is over, and otherwise sets the timer to its end. It is called at the start, and
// whenever the timer has fired.
func (t *timer) arm(fd uintptr) bool {
	left := time.Until(t.end)
	if left <= 0 {
		return true
	}
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(left))}
	if _, _, errno := unix.RawSyscall6(unix.SYS_TIMERFD_SETTIME, fd, 0, uintptr(unsafe.Pointer(&spec)), 0, 0, 0); errno != 0 {
		t.err = errno
	}
	return t.err != nil
}
