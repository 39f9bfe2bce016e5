// Package rackmoves has the leader's state for the moves that spread segments over zones and racks: whether an
// operator has paused them, and which open segments wait to be sealed. Package reconcile plans the moves.
package rackmoves

import (
	"maps"
	"sync"

	"strake/internal/layout"
	"strake/meta/internal/consensus"
	"strake/meta/state"
	"strake/meta/state/table"
)

// settings has one row while the moves are paused, and none otherwise.
const settings table.Table[setting] = "rack-moves"

// row is the key of that row.
const row = "cell"

type setting struct {
	Paused bool `cbor:"1,keyasint,omitempty" since:"10"`
}

// Paused reports whether the moves are paused.
func Paused(view *state.View) bool {
	s, _ := settings.Get(view, row)
	return s.Paused
}

// SetPaused pauses or resumes the moves.
func SetPaused(tx *consensus.Tx, paused bool) {
	if paused {
		settings.Put(tx, row, setting{Paused: true})
	} else {
		settings.Delete(tx, row)
	}
}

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
			return !exists || s.State != state.Open
		})
		v.sweepAt = 2 * len(v.segments)
	}
	v.segments[id] = true
}

// Of returns those of a session's writers that are still open.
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
