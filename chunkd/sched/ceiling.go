package sched

import (
	"time"

	"strake/internal/layout"
)

// SetCeiling is mclock.Core.SetCeiling.
func (q *QoS) SetCeiling(class layout.Class, work int64) {
	q.change(func(now time.Duration) error { q.core.SetCeiling(now, class, work); return nil })
}

// WritesSlowed is mclock.Core.WritesSlowed.
func (q *QoS) WritesSlowed() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.core.WritesSlowed(q.now())
}

// SetWriteCeiling is mclock.Core.SetWriteCeiling.
func (q *QoS) SetWriteCeiling(class layout.Class, work int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.core.SetWriteCeiling(class, work)
}

// WriteQuantum returns how many bytes one piece of a write with this tag should have at most.
func WriteQuantum(s Scheduler, tag Tag) int {
	q, ok := s.(*QoS)
	if !ok {
		return s.Quantum(true)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.core.WriteQuantumOf(tag.key())
}
