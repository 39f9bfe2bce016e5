package fleet

import (
	"iter"
	"strconv"
	"time"

	"strake/internal/layout"
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/meta/state/table"
)

// This file records the chunk servers whose planned restart should not trigger a rebuild. A
// window ends by the leader's wall clock, so a wrong clock only shifts it.

// LongestMaintenance bounds a window.
const LongestMaintenance = 7 * 24 * time.Hour

// maintenanceWindows are keyed by server ID.
const maintenanceWindows table.Table[MaintenanceWindow] = "maintenance"

// MaintenanceWindow is the time for which a server is in maintenance.
type MaintenanceWindow struct {
	UntilUnix int64 `cbor:"1,keyasint,omitempty" since:"10"`
	// AtRisk keeps the window even while some segment has no redundancy.
	AtRisk bool `cbor:"2,keyasint,omitempty" since:"10"`
}

// Until returns the window's end.
func (w MaintenanceWindow) Until() time.Time { return time.Unix(w.UntilUnix, 0).UTC() }

func maintenanceKey(id layout.ServerID) string { return strconv.FormatUint(uint64(id), 10) }

// MaintenanceOf returns a server's window, if it is in one.
func MaintenanceOf(view *state.View, id layout.ServerID, now time.Time) (MaintenanceWindow, bool) {
	if w, _ := maintenanceWindows.Get(view, maintenanceKey(id)); now.Unix() < w.UntilUnix {
		return w, true
	}
	return MaintenanceWindow{}, false
}

// MaintenanceWindows iterates over the servers that are in maintenance.
func MaintenanceWindows(view *state.View, now time.Time) iter.Seq2[layout.ServerID, MaintenanceWindow] {
	return func(yield func(layout.ServerID, MaintenanceWindow) bool) {
		for key, w := range maintenanceWindows.All(view, "") {
			id, _ := strconv.ParseUint(key, 10, 64) // function key formatted it, so it is valid
			if now.Unix() < w.UntilUnix && !yield(layout.ServerID(id), w) {
				return
			}
		}
	}
}

// SetMaintenance sets a server's window, and deletes all that have ended.
func SetMaintenance(tx *consensus.Tx, id layout.ServerID, w MaintenanceWindow, now time.Time) {
	for old, was := range maintenanceWindows.All(tx, "") {
		if was.UntilUnix <= now.Unix() || old == maintenanceKey(id) {
			maintenanceWindows.Delete(tx, old)
		}
	}
	if w.UntilUnix > now.Unix() {
		maintenanceWindows.Put(tx, maintenanceKey(id), w)
	}
}
