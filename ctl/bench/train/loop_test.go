package train

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestUtilizationIsComputeTimeOverElapsedTime(t *testing.T) {
	for name, c := range map[string]struct {
		read  func(worker int) time.Duration // of one file
		stall time.Duration
	}{
		"the loader keeps up":           {func(int) time.Duration { return 5 * time.Millisecond }, 0},
		"the loader takes twice a step": {func(int) time.Duration { return 10 * time.Millisecond }, 9 * 10 * time.Millisecond},
		"one slow loader stalls all":    {func(w int) time.Duration { return time.Duration(w) * 10 * time.Millisecond }, 9 * 10 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := loop{accelerators: 2, workers: 1, batch: 2, compute: 10 * time.Millisecond}
				l.read = func(_ context.Context, worker, _ int) error { time.Sleep(c.read(worker)); return nil }
				got, err := l.epoch(t.Context(), make([]int, 40))
				if err != nil || got.compute != 9*l.compute || got.stall != c.stall {
					t.Errorf("got %+v (utilization %v), %v; want 9 steps and a stall of %v", got, got.utilization(), err, c.stall)
				}
			})
		})
	}
}

func TestAnEpochReadsEachFileOnce(t *testing.T) {
	var mu sync.Mutex
	var read []int
	l := loop{accelerators: 3, workers: 4, batch: 7, read: func(_ context.Context, _, file int) error {
		mu.Lock()
		defer mu.Unlock()
		read = append(read, file)
		return nil
	}}
	order := rand.Perm(3 * 7 * 10)
	if _, err := l.epoch(t.Context(), order); err != nil {
		t.Fatal(err)
	}
	if slices.Sort(read); !slices.Equal(read, slices.Sorted(slices.Values(order))) {
		t.Errorf("read %v", read)
	}
}

func TestAFailedReadEndsTheEpoch(t *testing.T) {
	failure := errors.New("unreadable")
	l := loop{accelerators: 2, workers: 2, batch: 1, read: func(_ context.Context, worker, _ int) error {
		return map[int]error{3: failure}[worker]
	}}
	if _, err := l.epoch(t.Context(), make([]int, 20)); err != failure {
		t.Errorf("got %v", err)
	}
}
