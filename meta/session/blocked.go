package session

import (
	"fmt"
	"sync"
	"time"

	"strake/internal/layout"
	"strake/meta/state"
)

const (
	blockedStale = 10 * time.Second // how long a writer's report is valid
	maxBlocked   = 1 << 14          // maximum number of reports that are kept
)

// BlockedWriters holds the recent reports of writers whose acknowledgements are delayed. Writers repeat
// them every second. It is safe for concurrent use.
type BlockedWriters struct {
	// View returns the current state. It is set before the first call.
	View func() *state.View

	mu sync.Mutex
	by map[layout.VolumeID]Blocked // guarded by mu
}

// Blocked is one writer's report.
type Blocked struct {
	At     time.Time
	Epoch  layout.Epoch    // the writer's epoch
	Server layout.ServerID // 0 means that it waits for a new segment
	Wait   time.Duration
	Reason string
}

// Report records a report. A wait of 0 means that the writer is no longer blocked.
func (b *BlockedWriters) Report(id layout.VolumeID, w Blocked) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.by == nil {
		b.by = map[layout.VolumeID]Blocked{}
	}
	if len(b.by) >= maxBlocked {
		for old, was := range b.by {
			if w.At.Sub(was.At) > blockedStale {
				delete(b.by, old)
			}
		}
	}
	switch {
	case w.Wait == 0:
		delete(b.by, id)
	case len(b.by) < maxBlocked:
		b.by[id] = w
	}
}

// Of returns the recent report of a volume's writer.
func (b *BlockedWriters) Of(id layout.VolumeID, now time.Time) (Blocked, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	w, ok := b.by[id]
	return w, ok && b.holds(id, &w, now)
}

// holds reports whether a report is recent, and its writer still has the volume.
func (b *BlockedWriters) holds(id layout.VolumeID, w *Blocked, now time.Time) bool {
	v, _ := b.View().Volume(id)
	return now.Sub(w.At) < blockedStale && v.Holder != 0 && v.Epoch == w.Epoch
}

// Text says how long the writer has waited, for what, and why.
func (w *Blocked) Text(view *state.View) string {
	whom := "the lack of a segment to write to"
	if srv, ok := view.Server(w.Server); ok {
		whom = fmt.Sprintf("chunk server %d at %s", srv.ID, srv.DataAddress)
	}
	return fmt.Sprintf("for %v by %s: %s", w.Wait.Round(100*time.Millisecond), whom, w.Reason)
}

// ByServer returns the longest wait for each server. Server 0 stands for a new segment.
func (b *BlockedWriters) ByServer(now time.Time) map[layout.ServerID]time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	longest := map[layout.ServerID]time.Duration{}
	for id, w := range b.by {
		if b.holds(id, &w, now) {
			longest[w.Server] = max(longest[w.Server], w.Wait)
		}
	}
	return longest
}
