package vfs

import (
	"sync"
	"time"
)

// Shape gives a file system the speed of another device. All its files share
// one timeline.
//
// Reads and direct writes take device time at once. Other writes go into a write-back cache. They take device time
// when the unsynced data exceeds the cache, and Sync takes device time for the file's unsynced data. Write-back
// merges adjacent writes, so a Sync is one request however many writes it covers. SyncDir is one request, and
// other directory operations are free. The time that the underlying file system takes is hidden in the emulated
// time, as long as it is shorter.
type Shape struct {
	FS
	disk *schedule

	mu    sync.Mutex        // guards all below and every dirty; not held while sleeping
	files map[string]*dirty // by clean path; the files that are open or have unsynced data
	total int64             // un-synced bytes of all files; at most the cache after each call
}

var _ FS = (*Shape)(nil)

// dirty is the cache's state for one file. It follows the file through Rename. A second name (Link) has separate
// state.
type dirty struct {
	name  string // clean path; the file is removed when files holds no such entry
	bytes int64  // un-synced, not yet booked on the device
	opens int
	until time.Time // when the background write-back booked so far completes
}

// NewShape wraps below. A nil clock is the system's.
func NewShape(below FS, spec ShapeSpec, clock Clock) *Shape {
	if clock == nil {
		clock = systemClock{}
	}
	if spec.Cache == 0 {
		spec.Cache = DefaultCache
	}
	return &Shape{FS: below, disk: &schedule{spec: spec, clock: clock}, files: map[string]*dirty{}}
}

// read books a read.
func (s *Shape) read(n int) time.Time {
	return s.disk.reserve(int64(n), s.disk.spec.Read).Add(s.disk.spec.Latency)
}

// wrote adds n bytes to the cache. If the cache is then over its limit, wrote books the excess from this file on
// the device and waits for it, like a writer that the kernel throttles.
func (s *Shape) wrote(d *dirty, n int) {
	s.mu.Lock()
	d.bytes += int64(n)
	s.total += int64(n)
	over := min(max(0, s.total-s.disk.spec.Cache), d.bytes)
	s.take(d, over)
	s.mu.Unlock()
	if over > 0 {
		s.disk.wait(s.disk.reserve(over, s.disk.spec.Write))
	}
}

// sync books all of the file's cached bytes and returns when they will be durable.
func (s *Shape) sync(d *dirty) time.Time {
	s.mu.Lock()
	n, until := s.take(d, d.bytes), d.until
	s.mu.Unlock()
	end := s.disk.reserve(n, s.disk.spec.Write)
	if until.After(end) {
		end = until
	}
	return end.Add(s.disk.spec.Latency)
}

// writeback books up to n bytes and waits only while the device is behind by
// more than a full cache, so that the cache's bound holds.
func (s *Shape) writeback(d *dirty, n int64) {
	s.mu.Lock()
	n = s.take(d, min(n, d.bytes))
	s.mu.Unlock()
	if n == 0 {
		return
	}
	end := s.disk.reserve(n, s.disk.spec.Write)
	s.mu.Lock()
	if end.After(d.until) {
		d.until = end
	}
	s.mu.Unlock()
	s.disk.wait(end.Add(-costOf(s.disk.spec.Cache, s.disk.spec.Write)))
}

// take removes n bytes from the cache. It is called with mu held.
func (s *Shape) take(d *dirty, n int64) int64 {
	d.bytes -= n
	s.total -= n
	return n
}

// opened counts a handle on a file.
func (s *Shape) opened(name string) *dirty {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := s.files[name]
	if d == nil {
		d = &dirty{name: name}
		s.files[name] = d
	}
	d.opens++
	return d
}

// closed records that a handle was closed. Unsynced data stays in the cache, unless the file has been removed.
func (s *Shape) closed(d *dirty) {
	s.mu.Lock()
	defer s.mu.Unlock()
	d.opens--
	removed := s.files[d.name] != d
	switch {
	case d.opens > 0:
	case removed:
		s.take(d, d.bytes)
	case d.bytes == 0:
		delete(s.files, d.name)
	}
}

// moved transfers a file's state to its new name, replacing any file that had that name.
func (s *Shape) moved(from, to string) {
	s.forget(to)
	s.mu.Lock()
	defer s.mu.Unlock()
	if d := s.files[from]; d != nil {
		d.name = to
		s.files[to] = d
		delete(s.files, from)
	}
}

// forget drops the unsynced data of a removed file.
func (s *Shape) forget(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if d := s.files[name]; d != nil {
		s.take(d, d.bytes)
		delete(s.files, name)
	}
}
