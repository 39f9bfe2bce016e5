package chunkd

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/iotimeout"
)

const (
	// defaultDiskTimeout is how long startup waits for a slow disk once another disk is ready.
	defaultDiskTimeout = 5 * time.Second
	// longestStall caps the timeout that stalls.end derives from a late disk's delay. Repeated doubling may
	// still take the timeout beyond it.
	longestStall = 5 * time.Minute
)

// stalls tracks the directories whose disk calls timed out during startup. A call that hangs in the
// kernel cannot be cancelled, so its goroutine keeps the device until the call returns.
type stalls struct {
	ended chan struct{} // capacity 1: a late directory has become usable

	mu      sync.Mutex
	dirs    map[string]bool // guarded by mu
	timeout time.Duration   // guarded by mu
}

func newStalls(timeout time.Duration) *stalls {
	if timeout <= 0 {
		timeout = defaultDiskTimeout
	}
	return &stalls{ended: make(chan struct{}, 1), dirs: map[string]bool{}, timeout: timeout}
}

func (s *stalls) begin(dir string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dirs[dir] = true
}

func (s *stalls) has(dir string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dirs[dir]
}

// end notes that a directory's call has returned. Later starts wait longer, so that a disk
// that is merely slow does not restart the server again and again.
func (s *stalls) end(dir string, took time.Duration, usable bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.dirs, dir)
	if !usable {
		return
	}
	s.timeout = max(2*s.timeout, min(2*took, longestStall))
	select {
	case s.ended <- struct{}{}:
	default:
	}
}

// grace returns how long to wait for the other disks, given the time that the first one took.
func (s *stalls) grace(first time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(s.timeout, first)
}

// errHung is the cause of every error about a disk that does not respond.
var errHung = errors.New("its disk does not respond")

func hung(dir string) error {
	return errs.As(errHung, errs.Unavailable, "open device %s", dir).(*errs.Error).
		WithHint("check the drive and the kernel log; the server adds the device as soon as it responds")
}

// outcome is the result of a startup step for one device.
type outcome struct {
	device *device
	err    error
}

// step runs one startup step on all devices in parallel. Devices that fail or hang are left out. It fails if none
// is left, or if an error is a mistake in the command line.
func (s *Server) step(ctx context.Context, do func(*device) error) error {
	results := s.await(ctx, do)
	var fatal error
	all := s.devices
	s.devices = nil
	for _, d := range all {
		err, done := results[d]
		switch {
		case !done:
			s.unused = append(s.unused, broken{d.dir, hung(d.dir)})
		case err == nil:
			s.devices = append(s.devices, d)
		default:
			s.unused = append(s.unused, broken{d.dir, errors.Join(err, d.close())})
			if fatal == nil && !survivable(err) {
				fatal = err
			}
		}
	}
	switch {
	case ctx.Err() != nil:
		return errs.Wrap(ctx.Err(), "start chunk server")
	case fatal == nil && len(s.devices) == 0:
		return s.unused[len(s.unused)-len(all)].err
	}
	return fatal
}

// await collects the results of the devices that finish in time. It waits without limit
// for the first success, since no server can run without one.
func (s *Server) await(ctx context.Context, do func(*device) error) map[*device]error {
	begun, stalls := time.Now(), s.cfg.stalls
	outcomes, abandoned := make(chan outcome), make(chan struct{})
	defer close(abandoned)
	for _, d := range s.devices {
		go func() {
			err := do(d)
			select {
			case outcomes <- outcome{d, err}:
			case <-abandoned:
				s.finishLate(d, err, begun)
			}
		}()
	}
	results := map[*device]error{}
	pending := slices.Clone(s.devices)
	var timeout <-chan struct{}
	for slow := time.After(stalls.grace(0)); len(pending) > 0; {
		select {
		case o := <-outcomes:
			results[o.device] = o.err
			pending = slices.DeleteFunc(pending, func(d *device) bool { return d == o.device })
			if o.err == nil && timeout == nil {
				watchdog := iotimeout.Watch(stalls.grace(time.Since(begun)), nil)
				defer watchdog.Stop()
				timeout = watchdog.Done()
			}
			continue
		case <-slow:
			s.log.Warn("waiting for a disk", "path", pending[0].dir, "dur", time.Since(begun).Round(time.Second))
			continue
		case <-timeout:
		case <-ctx.Done():
		}
		break
	}
	for _, d := range pending {
		stalls.begin(d.dir)
	}
	return results
}

// finishLate releases a device whose startup step returned after the timeout.
func (s *Server) finishLate(d *device, err error, begun time.Time) {
	if d.id == 0 { // it was not registered
		err = errors.Join(err, withdraw([]*device{d}))
	}
	if err = errors.Join(err, d.close()); err != nil {
		s.log.Error("a disk responded late, and its device cannot be used", "path", d.dir, "err", err)
	}
	s.cfg.stalls.end(d.dir, time.Since(begun), err == nil)
}
