package call

import (
	"sync"
	"time"
)

// This file measures the stall time of a mount or a disk: the time in which at least one request waits.
// That is what Linux reports as "some" pressure, and it never exceeds the elapsed time.

const reportEvery = time.Second

// StallMeter is safe for concurrent use. A nil StallMeter measures nothing.
type StallMeter struct {
	report func(time.Duration)

	mu         sync.Mutex // guards all below
	waiting    int
	since      time.Time // while requests wait: the time up to which unreported includes their wait
	unreported time.Duration
	timer      *time.Timer // nil while there is nothing to report
}

// NewStallMeter returns a StallMeter that passes new stall time to report once a second, outside of any request.
func NewStallMeter(report func(time.Duration)) *StallMeter { return &StallMeter{report: report} }

// Begin starts a request. It returns m, so that one line can measure a call: defer m.Begin().End().
func (m *StallMeter) Begin() *StallMeter {
	if m == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.waiting++
	if m.waiting == 1 {
		m.since = time.Now()
	}
	if m.timer == nil {
		m.timer = time.AfterFunc(reportEvery, m.Flush)
	}
	return m
}

// End ends a request.
func (m *StallMeter) End() {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.waiting--
	if m.waiting == 0 {
		m.unreported += time.Since(m.since)
	}
}

// Flush reports at once, including the time of requests that still wait.
func (m *StallMeter) Flush() {
	if m == nil {
		return
	}
	if d := m.take(); d > 0 {
		m.report(d)
	}
}

func (m *StallMeter) take() (d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	d, m.unreported = m.unreported, 0
	if now := time.Now(); m.waiting > 0 {
		d, m.since = d+now.Sub(m.since), now
		m.timer.Reset(reportEvery)
	} else if m.timer != nil {
		m.timer.Stop()
		m.timer = nil
	}
	return d
}
