package repair

import (
	"fmt"
	"sync"
	"time"

	"strake/meta/repair/reconcile"
	"strake/proto/pb"
)

const (
	rateWindow = 20 * time.Second // the period over which the rate is averaged
	burstGap   = 3 * time.Second  // the idle time that ends a burst of rebuilds
)

// Totals counts the rebuilds of a term.
type Totals struct {
	Rebuilt, Repaired, Failed uint64 // shards
	Bytes                     uint64 // written
	Moved, MovedBytes         uint64 // by rebalancing
	LastError                 string
}

// Meter counts rebuilds and estimates their rate. The zero value is ready, and safe for
// concurrent use.
type Meter struct {
	mu     sync.Mutex // guards all below
	totals Totals

	// The rate counts shards by their full length, as the remaining work does. Bytes written would
	// understate it, because a repair writes little.
	running          int       // tasks
	ended            time.Time // when the last task ended
	burst            uint64    // bytes in the current burst
	begun            time.Time // when the current window began
	window, previous uint64    // bytes in the current window and in the previous one
}

// Begin starts a term.
func (m *Meter) Begin() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.totals, m.window, m.previous, m.ended = Totals{}, 0, 0, time.Time{}
}

// start counts a task as running until finish. Idle time before a burst does not lower the rate.
func (m *Meter) start(now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.running == 0 && now.Sub(m.ended) > burstGap {
		m.begun, m.window, m.previous, m.burst = now, 0, 0, 0
	}
	m.running++
}

func (m *Meter) finish(t reconcile.Rebuild, length uint64, r *pb.RebuiltShard, err error, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rotate(now)
	m.running, m.ended = m.running-1, now
	switch {
	case err == errRecalled: // not a failure
	case err != nil:
		m.totals.Failed++
		m.totals.LastError = fmt.Sprintf("shard %d/%d on device %d: %v", t.Segment, t.Shard, t.Device, err)
	case t.InPlace:
		m.totals.Repaired++
	case t.Balance:
		m.totals.Moved++
		m.totals.MovedBytes += r.GetWrittenBytes()
	default:
		m.totals.Rebuilt++
	}
	if err == nil {
		m.totals.Bytes += r.GetWrittenBytes()
		m.window += length
		m.burst += length
	}
}

// rotate starts a new window when the current one is over. mu is held.
func (m *Meter) rotate(now time.Time) {
	switch age := now.Sub(m.begun); {
	case age > 2*rateWindow:
		m.begun, m.window, m.previous = now, 0, 0
	case age > rateWindow:
		m.begun, m.window, m.previous = now, 0, m.window
	}
}

// Read returns the totals, the recent rate in bytes per second, and the estimated seconds for the remaining
// bytes, or 0 if that is unknown. The rate ignores the shards in flight, and small ones finish first, so
// there is no estimate until the burst has rebuilt half of inFlight.
func (m *Meter) Read(now time.Time, left, inFlight uint64) (totals Totals, rate, eta uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rotate(now)
	seconds := now.Sub(m.begun).Seconds()
	if m.previous > 0 {
		seconds += rateWindow.Seconds()
	}
	rate = uint64(float64(m.window+m.previous) / max(1, seconds))
	if rate > 0 && m.burst >= inFlight/2 {
		eta = (left + rate - 1) / rate
	}
	return m.totals, rate, eta
}
