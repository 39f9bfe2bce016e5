package cpuyield

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestWorkYieldsOnlyWhileThatIsAskedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		y, yields := New(), 0
		y.yieldThread = func() { yields++ }
		work := func(when string, n, wantOffers, wantLimit int) {
			t.Helper()
			yields = 0
			if y.After(n); yields != wantOffers || y.Limit(1<<20) != wantLimit {
				t.Errorf("%s: %d yields and steps of %d, want %d and %d", when, yields, y.Limit(1<<20), wantOffers, wantLimit)
			}
		}
		work("at first", Step, 0, 1<<20)
		for range 4 {
			y.Ask()
			time.Sleep(askDuration / 2)
			work("asked", Step, 1, Step)
		}
		work("a short transfer", 4096, 0, Step)
		time.Sleep(askDuration)
		work("asked no more", Step, 0, 1<<20)
		y = nil
		y.Ask()
		work("without one", Step, 0, 1<<20)
	})
}

func TestAThreadThatNeverSleepsIsGivenABoundedShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const all, slice, step = 5 * time.Second, 3 * time.Millisecond, 50 * time.Microsecond
		y, lost := New(), time.Duration(0)
		y.yieldThread = func() { time.Sleep(slice); lost += slice }
		for time.Since(y.start) < all {
			y.Ask()
			time.Sleep(step)
			y.After(Step)
		}
		if share := all / slowShare; lost < share || lost > share+slowBurst+slice {
			t.Errorf("%v of %v went to it, want about %v", lost, all, share)
		}
	})
}

func TestFewYieldsWakeAnotherThread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		y, yields, reschedules := New(), 0, 0
		y.yieldThread, y.reschedule = func() { yields++ }, func() { reschedules++ }
		y.Ask()
		for range 64 {
			y.After(Step)
		}
		if yields != 64 || reschedules != 4 {
			t.Errorf("%d yields to threads and %d to goroutines in 64 steps, want 64 and 4", yields, reschedules)
		}
	})
}
