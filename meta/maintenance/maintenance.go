// Package maintenance records the chunk servers whose planned restart should not trigger a rebuild. A
// window ends by the leader's wall clock, so a wrong clock only shifts it.
package maintenance

import (
	"iter"
	"strconv"
	"time"

	"strake/internal/layout"
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/meta/state/table"
)

// Longest bounds a window.
const Longest = 7 * 24 * time.Hour

// windows are keyed by server ID.
const windows table.Table[Window] = "maintenance"

// Window is the time for which a server is in maintenance.
type Window struct {
	UntilUnix int64 `cbor:"1,keyasint,omitempty" since:"10"`
	// AtRisk keeps the window even while some segment has no redundancy.
	AtRisk bool `cbor:"2,keyasint,omitempty" since:"10"`
}

// Until returns the window's end.
func (w Window) Until() time.Time { return time.Unix(w.UntilUnix, 0).UTC() }

func key(id layout.ServerID) string { return strconv.FormatUint(uint64(id), 10) }

// Of returns a server's window, if it is in one.
func Of(view *state.View, id layout.ServerID, now time.Time) (Window, bool) {
	if w, _ := windows.Get(view, key(id)); now.Unix() < w.UntilUnix {
		return w, true
	}
	return Window{}, false
}

// All iterates over the servers that are in maintenance.
func All(view *state.View, now time.Time) iter.Seq2[layout.ServerID, Window] {
	return func(yield func(layout.ServerID, Window) bool) {
		for key, w := range windows.All(view, "") {
			id, _ := strconv.ParseUint(key, 10, 64) // function key formatted it, so it is valid
			if now.Unix() < w.UntilUnix && !yield(layout.ServerID(id), w) {
				return
			}
		}
	}
}

// Set sets a server's window, and deletes all that have ended.
func Set(tx *consensus.Tx, id layout.ServerID, w Window, now time.Time) {
	for old, was := range windows.All(tx, "") {
		if was.UntilUnix <= now.Unix() || old == key(id) {
			windows.Delete(tx, old)
		}
	}
	if w.UntilUnix > now.Unix() {
		windows.Put(tx, key(id), w)
	}
}
