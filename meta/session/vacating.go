package session

import (
	"maps"
	"sync"

	"strake/internal/layout"
	"strake/meta/state"
)

// Vacating holds the open segments that their writers should seal. The zero value is ready, and is safe for concurrent use.
type Vacating struct {
	mu       sync.Mutex
	segments map[layout.SegmentID]bool // guarded by mu
	sweepAt  int                       // guarded by mu: the size at which the sealed ones are dropped
}

// Add records a segment.
func (v *Vacating) Add(view *state.View, id layout.SegmentID) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.segments == nil {
		v.segments = map[layout.SegmentID]bool{}
	}
	if len(v.segments) >= v.sweepAt {
		maps.DeleteFunc(v.segments, func(old layout.SegmentID, _ bool) bool {
			s, exists := view.Segment(old)
			return !exists || !s.Unsealed()
		})
		v.sweepAt = 2 * len(v.segments)
	}
	v.segments[id] = true
}

// Of returns the recorded segments that belong to a session's writers and are still open.
func (v *Vacating) Of(view *state.View, session layout.SessionID) (list []layout.SegmentID) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.segments) == 0 {
		return nil
	}
	for _, volume := range view.Held(session) {
		for s := range view.AllUnsealed(volume) {
			if s.State == state.Open && v.segments[s.ID] {
				list = append(list, s.ID)
			}
		}
	}
	return list
}
