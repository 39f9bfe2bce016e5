package qos

import (
	"slices"
	"time"
)

const (
	// ShareInterval is how often a client that uses a limited volume asks for its share of the limit.
	ShareInterval = 500 * time.Millisecond
	// MaxShareVolumes bounds the volumes of one such request.
	MaxShareVolumes = 256
)

// FairShare returns the most that any one user of a limit may take (max-min fairness): users that want less
// leave the rest to the others. The result is 0 only if the limit is 0. FairShare sorts wanted in place.
func FairShare(limit int64, wanted []int64) int64 {
	slices.Sort(wanted)
	for i, want := range wanted {
		if users := int64(len(wanted) - i); users == 1 || want >= limit/users {
			return max(limit/users, min(limit, 1))
		}
		limit -= max(want, 0)
	}
	return limit
}
