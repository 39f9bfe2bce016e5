package cached

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestShuffledRunsHaveEachStoredByteOnce(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var windows []Window
		var end, stored int64
		for range rng.IntN(20) {
			start := end + 1 + rng.Int64N(1<<40)
			end = start + 1 + rng.Int64N(1<<rng.IntN(28))
			windows = append(windows, Window{start, end})
			stored += end - start
		}
		runs := Shuffled(Runs(windows))
		if want := (stored + RunBytes - 1) / RunBytes; int64(len(runs)) != want {
			t.Errorf("seed %d: %d bytes are in %d runs, want %d", seed, stored, len(runs), want)
		}
		if got := joined(slices.Concat(runs...)); !slices.Equal(got, windows) {
			t.Errorf("seed %d: the runs cover %v, want %v", seed, got, windows)
		}
	}
}

// joined sorts windows, and joins those that touch.
func joined(windows []Window) (list []Window) {
	slices.SortFunc(windows, func(a, b Window) int { return cmp.Compare(a.Offset, b.Offset) })
	for _, w := range windows {
		if last := len(list) - 1; last >= 0 && list[last].End == w.Offset {
			list[last].End = w.End
		} else {
			list = append(list, w)
		}
	}
	return list
}
