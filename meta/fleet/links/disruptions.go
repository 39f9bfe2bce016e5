package links

import "time"

const (
	// A server whose term begins within reelectedWithin of its last one has lost the leadership and won it back.
	reelectedWithin = 10 * time.Second
	// A leader resigns after two disruptions within disruptionWindow.
	disruptionWindow = 20 * time.Second
)

// disruptions holds the times of a leader's last two disruptions. A disruption is a reelection, or a round
// that found its link broken.
//
// A leader that loses packets keeps losing its lease, and then wins the election because it has the longest
// log. Its terms are too short for a verdict, so it resigns in favor of a server that can lead long enough
// to reach a verdict. Disruptions never make a link faulty, because a shortage of CPU time causes elections
// too.
type disruptions struct{ previous, last time.Time }

func (s *disruptions) add(now time.Time) { s.previous, s.last = s.last, now }

func (m *Monitor) beginTerm() {
	m.mu.Lock()
	if time.Since(m.ledUntil) < reelectedWithin {
		m.disruptions.add(time.Now())
	}
	m.mu.Unlock()
	if m.unstable() {
		m.resign()
	}
}

func (m *Monitor) endTerm() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ledUntil = time.Now()
}

// unstable reports whether this leader has had too many disruptions.
func (m *Monitor) unstable() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(m.disruptions.previous) < disruptionWindow
}
