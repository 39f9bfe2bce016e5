package vfs

import (
	"sync"
	"time"
)

// Clock is the time source of a Shape.
type Clock interface {
	Now() time.Time
	Sleep(d time.Duration)
}

// systemClock is package time, which testing/synctest replaces.
type systemClock struct{}

func (systemClock) Now() time.Time        { return time.Now() }
func (systemClock) Sleep(d time.Duration) { time.Sleep(d) }

// maxOvershoot bounds how much oversleeping is compensated.
const maxOvershoot = 2 * time.Millisecond

// schedule is the single timeline of a device. A request occupies the device for max(1/IOPS, bytes/rate) and
// completes Latency later, so that rates are shared and latencies overlap.
type schedule struct {
	spec  ShapeSpec
	clock Clock

	mu     sync.Mutex // guards all below; not held while sleeping
	next   time.Time  // the device is busy until then
	credit time.Duration
}

// reserve books device time for a request and returns when that time ends.
func (s *schedule) reserve(bytes, rate int64) time.Time {
	cost := max(costOf(1, s.spec.IOPS), costOf(bytes, rate))
	s.mu.Lock()
	defer s.mu.Unlock()
	start := s.clock.Now().Add(-s.credit)
	s.credit = 0
	if s.next.After(start) {
		start = s.next
	}
	s.next = start.Add(cost)
	return s.next
}

// wait sleeps until t. Timers are coarse, so it credits any oversleep to the next request. Otherwise a single
// caller would get less than the rate.
func (s *schedule) wait(t time.Time) {
	d := t.Sub(s.clock.Now())
	if d <= 0 {
		return
	}
	s.clock.Sleep(d)
	over := min(s.clock.Now().Sub(t), maxOvershoot)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.credit = max(s.credit, over)
}

// costOf returns how long units take at a rate per second. A rate of 0 means no limit.
func costOf(units, rate int64) time.Duration {
	if rate == 0 {
		return 0
	}
	return time.Duration(float64(units) / float64(rate) * float64(time.Second))
}
