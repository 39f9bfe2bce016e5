package objective

import (
	"math/rand/v2"
	"testing"
)

func TestAWindowAgreesWithAFullHistory(t *testing.T) {
	var w window
	history := map[uint64]Calls{}
	rng := rand.New(rand.NewPCG(1, 2))
	for now := uint64(1000); now < 20_000; now += rng.Uint64N(1 << rng.UintN(8)) {
		for _, minutes := range []uint64{shortMinutes, longMinutes} {
			var want Calls
			for age := range minutes {
				want = want.plus(history[now-age])
			}
			if got := w.sum(now, minutes); got != want {
				t.Fatalf("the %d minutes up to %d: got %v, want %v", minutes, now, got, want)
			}
		}
		calls := Calls{rng.Uint64N(100), rng.Uint64N(10)}
		w.add(now, calls)
		history[now] = history[now].plus(calls)
	}
}
