package retention

import (
	"time"

	"strake/internal/layout"
)

// lateness is how long after the end of its period a leader may have taken a snapshot.
const lateness = time.Minute

// OnSchedule reports whether a policy with some period could have taken a snapshot: it is named after the start of a
// period, and was taken in that period. It also returns that start. This recognizes the scheduled snapshots
// of earlier releases, which did not record that a policy took them.
func OnSchedule(name string, taken time.Time, every time.Duration) (start time.Time, ok bool) {
	start, ok = layout.ScheduledTime(name)
	if !ok || every <= 0 {
		return start, false
	}
	startsPeriod := start.Add(time.Second-1).Truncate(every).Unix() == start.Unix() // a name has whole seconds
	return start, startsPeriod && !taken.Before(start) && taken.Sub(start)-lateness < every
}
