package hardware

import (
	"sync"
	"time"
)

// Rate is a speed in bytes per second. Zero means no limit.
type Rate float64

// The units of data sheets.
const (
	Mbit Rate = 1e6 / 8
	Gbit Rate = 1e9 / 8
	GB   Rate = 1e9
)

// timeFor returns how long it takes to transfer the given number of bytes.
func (r Rate) timeFor(bytes int) time.Duration {
	if r == 0 {
		return 0
	}
	return time.Duration(float64(bytes) / float64(r) * float64(time.Second))
}

// timeline is a resource that serves requests one after another. The zero value is idle.
type timeline struct {
	mu     sync.Mutex
	freeAt time.Time // guarded by mu
}

// reserve queues a request that takes d, and returns how long it is from now until its end.
func (t *timeline) reserve(d time.Duration) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	wait := max(0, t.freeAt.Sub(now)) + d
	t.freeAt = now.Add(wait)
	return wait
}
