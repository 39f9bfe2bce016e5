package writebuf

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/membudget"
	"strake/internal/task"
)

// stream makes big writes to servers that take so many at once, and returns the most that were in flight.
func stream(t *testing.T, w *Window, atOnce int) (most int32) {
	var writes sync.WaitGroup
	var inFlight atomic.Int32
	servers := make(chan struct{}, atOnce)
	for range 1000 {
		time.Sleep(10 * time.Microsecond) // The program fills a buffer.
		if err := w.Acquire(t.Context()); err != nil {
			t.Fatal(err)
		}
		most = max(most, inFlight.Add(1))
		writes.Go(func() {
			began := time.Now()
			servers <- struct{}{}
			time.Sleep(10 * time.Millisecond)
			<-servers
			inFlight.Add(-1)
			w.Release(Big, time.Since(began))
		})
	}
	writes.Wait()
	return most
}

func TestAWindowBorrowsOnlyWhatHelpsAndReturnsItWhenIdle(t *testing.T) {
	for name, c := range map[string]struct {
		budget int64
		atOnce int
		want   int32
	}{
		"a wide cell":    {1 << 30, 100, maxFlights},
		"a small budget": {5 * Big, 100, OwnFlights + 5},
		"no budget":      {0, 100, OwnFlights},
		"a full link":    {1 << 30, 1, OwnFlights + queuedAfter},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var budget membudget.Budget
				budget.Add(c.budget)
				w := NewWindow(task.Real, &budget)
				for _, end := range []func(){w.Trim, w.Close} {
					if got := stream(t, w, c.atOnce); got != c.want {
						t.Errorf("up to %d writes were in flight, want %d", got, c.want)
					}
					w.Trim()
					end()
					if budget.Free() != c.budget {
						t.Errorf("the budget has %d of its %d bytes", budget.Free(), c.budget)
					}
				}
			})
		})
	}
}
