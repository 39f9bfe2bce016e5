package space

import (
	"time"

	"strake/meta/state"
	"strake/meta/state/table"
)

// MaxKeepRemoved bounds the time for which removed volumes are kept.
const MaxKeepRemoved = 366 * 24 * time.Hour

// retention has one record, under retentionKey.
const retention table.Table[retained] = "retention"

const retentionKey = "removed-volumes"

type retained struct {
	// Seconds is the retention time plus one. A zero would be omitted, so the record would not be marked as
	// version 10.
	Seconds uint64 `cbor:"1,keyasint,omitempty" since:"10"`
}

// KeepRemoved returns how long the cell keeps removed volumes, or the argument unset if that has not been
// configured.
func KeepRemoved(view *state.View, unset time.Duration) time.Duration {
	if r, ok := retention.Get(view, retentionKey); ok {
		return time.Duration(r.Seconds-1) * time.Second
	}
	return unset
}

// SetKeepRemoved records how long the cell keeps removed volumes.
func SetKeepRemoved(to table.Writer, seconds uint64) {
	retention.Put(to, retentionKey, retained{Seconds: seconds + 1})
}

// Overdue returns the names of the removed volumes that have been kept for at least the duration keep.
func Overdue(view *state.View, now time.Time, keep time.Duration) (names []string) {
	for v := range branches(view, "") {
		if v.Removed && !v.Purged && now.Sub(time.Unix(int64(v.RemovedAtUnix), 0)) >= keep {
			names = append(names, v.FullName())
		}
	}
	return names
}
