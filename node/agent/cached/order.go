package cached

import (
	"math/rand/v2"
	"slices"
)

const (
	// RunBytes is how much stored data a prefetch reads from one place, before it moves to another.
	RunBytes = 8 << 20
	// RunsInFlight is how many runs a prefetch reads at once.
	RunsInFlight = 8
)

// Window is a range of bytes that are stored.
type Window struct{ Offset, End int64 }

// Run is a list of neighbouring windows with at most RunBytes in all.
type Run []Window

// Runs cuts ascending windows into runs. All but the last are full.
func Runs(windows []Window) (runs []Run) {
	var room int64
	for _, w := range windows {
		for w.Offset < w.End {
			if room == 0 {
				runs, room = append(runs, nil), RunBytes
			}
			n, last := min(room, w.End-w.Offset), len(runs)-1
			runs[last] = append(runs[last], Window{w.Offset, w.Offset + n})
			w.Offset += n
			room -= n
		}
	}
	return runs
}

// Shuffled returns runs in a random order. Neighbouring data lies on the same few servers, so nodes that all fetched it in
// the same order would leave the other servers idle.
func Shuffled[R any](runs []R) []R {
	runs = slices.Clone(runs)
	rand.Shuffle(len(runs), func(i, j int) { runs[i], runs[j] = runs[j], runs[i] })
	return runs
}
