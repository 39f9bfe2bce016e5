package reconcile

import (
	"time"

	"strake/internal/layout"
	"strake/meta/state"
)

// Repacking rewrites a volume's narrow or small segments, as part of a cleaning (a background garbage
// collection job). The pause after a cleaning that left segments to repack doubles from firstRepackPause up
// to longestRepackPause. The planner has to retry, because only the collector knows whether snapshots let
// it move them.
const (
	firstRepackPause   = time.Minute
	longestRepackPause = 24 * time.Hour
)

// repackState says when a volume without a writer is next cleaned for its narrow or small segments.
type repackState struct{ due, pause time.Duration }

// noteRepackable records whether a volume has segments that could be repacked now.
func (pl *plan) noteRepackable(v *state.Volume) {
	all := pl.p.cleaning.repackable
	if !isIdle(v) {
		return
	}
	kept := !v.Removed && !v.Purged || v.Purged && pl.view.FrozenSeq(v.ID) != 0
	if !kept || pl.p.Repackable == nil || !pl.p.Repackable(pl.view, v) {
		delete(all, v.ID)
	} else if _, known := all[v.ID]; !known {
		all[v.ID] = repackState{due: pl.now}
	}
}

// postponeRepacking notes that a cleaning has had its chance to repack a volume.
func (pl *plan) postponeRepacking(id layout.VolumeID) {
	if last, ok := pl.p.cleaning.repackable[id]; ok {
		pause := min(max(2*last.pause, firstRepackPause), longestRepackPause)
		pl.p.cleaning.repackable[id] = repackState{due: pl.now + pause, pause: pause}
	}
}

// wantsRepacking is wantsCleaning for repacking. It is separate because no write should wait for repacking.
func (pl *plan) wantsRepacking(v *state.Volume) string {
	if s, ok := pl.p.cleaning.repackable[v.ID]; !ok || pl.now < s.due || !isIdle(v) {
		return ""
	}
	return "it has narrow segments, or many small ones"
}

// isIdle reports whether a volume has no writer, and needs no recovery.
func isIdle(v *state.Volume) bool { return v.Holder == 0 && v.Unsealed == 0 && v.Closed }
