package links

import "time"

const (
	// A server whose term begins within reelectedWithin of its last one has lost the leadership and won it back.
	reelectedWithin = 10 * time.Second
	// A leader resigns after two setbacks within setbackWindow.
	setbackWindow = 20 * time.Second
)

// setbacks has the times of a leader's last two setbacks: a reelection, or a round that found its link broken.
//
// A leader that loses packets keeps losing its lease, and wins the elections with the longest log. Its terms are
// too short for a verdict, so it makes way for a server that can reach one. Setbacks never make a link faulty,
// because a shortage of CPU time causes elections too.
type setbacks struct{ previous, last time.Time }

func (s *setbacks) add(now time.Time) { s.previous, s.last = s.last, now }

func (m *Monitor) beginTerm() {
	m.mu.Lock()
	if time.Since(m.ledUntil) < reelectedWithin {
		m.setbacks.add(time.Now())
	}
	m.mu.Unlock()
	if m.unsteady() {
		m.resign()
	}
}

func (m *Monitor) endTerm() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ledUntil = time.Now()
}

// unsteady reports whether this leader has had too many setbacks.
func (m *Monitor) unsteady() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(m.setbacks.previous) < setbackWindow
}
