package train

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"
)

// loop is the training loop of some accelerators.
type loop struct {
	accelerators, workers, batch int
	compute                      time.Duration // compute time of one step
	// read reads one file. worker numbers the callers, from 0 to accelerators*workers-1.
	read func(ctx context.Context, worker, file int) error
}

// timing holds the durations of one or more epochs.
type timing struct {
	compute, stall time.Duration // without each epoch's first step
	elapsed        time.Duration // including the first steps
}

func (t *timing) add(other timing) {
	t.compute, t.stall, t.elapsed = t.compute+other.compute, t.stall+other.stall, t.elapsed+other.elapsed
}

func (t timing) utilization() float64 { return t.compute.Seconds() / (t.compute + t.stall).Seconds() }

// epoch reads the files in the given order. All accelerators compute for the same time and meet
// at a barrier, so one goroutine can step them all: a step waits for the slowest loader.
func (l loop) epoch(ctx context.Context, order []int) (t timing, err error) {
	steps := len(order) / (l.accelerators * l.batch)
	group, ctx := errgroup.WithContext(ctx)
	ready := make([]chan struct{}, l.accelerators*l.workers)
	began := time.Now()
	for worker := range ready {
		ready[worker] = make(chan struct{})
		group.Go(func() error { return l.load(ctx, worker, order, ready[worker]) })
	}
	group.Go(func() error {
		for step := range steps {
			waitBegan := time.Now()
			for accelerator := range l.accelerators {
				select {
				case <-ready[accelerator*l.workers+step%l.workers]:
				case <-ctx.Done():
					return ctx.Err()
				}
			}
			computeBegan := time.Now()
			time.Sleep(l.compute)
			if step > 0 {
				t.add(timing{compute: time.Since(computeBegan), stall: computeBegan.Sub(waitBegan)})
			}
		}
		return nil
	})
	err = group.Wait()
	t.elapsed = time.Since(began)
	return t, err
}

// load reads a worker's batches. It starts the next batch when the accelerator has taken the previous one.
func (l loop) load(ctx context.Context, worker int, order []int, ready chan<- struct{}) error {
	accelerator, perStep := worker/l.workers, l.accelerators*l.batch
	for step := worker % l.workers; step < len(order)/perStep; step += l.workers {
		for _, file := range order[step*perStep+accelerator*l.batch:][:l.batch] {
			if err := l.read(ctx, worker, file); err != nil {
				return err
			}
		}
		select {
		case ready <- struct{}{}:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
