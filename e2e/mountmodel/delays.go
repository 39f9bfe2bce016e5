package main

import (
	"context"
	"time"

	"strake/e2e/mountmodel/linux"
	"strake/internal/task"
)

// The steps outside the kernel at which a task can be delayed.
const (
	taskStart = linux.Steps + iota // before a mount's background task runs
	thinking                       // between a program's calls
	steps
)

// delays describes how a history delays its tasks. Each history has its own slow steps, because a race
// needs some tasks to stall while the others are fast.
type delays struct {
	percent [steps]int    // how often a step stalls
	longest time.Duration // bounds a stall
}

func (w *world) drawDelays() (d delays) {
	// The last choice is more than twice the mount's longest timer.
	d.longest = pick(w, 3*time.Millisecond, 30*time.Millisecond, 3*time.Second, 3*time.Second, 70*time.Second)
	for step := range d.percent {
		d.percent[step] = pick(w, 0, 0, 2, 10, 30)
	}
	return d
}

func (w *world) delay(step linux.Step) {
	most := 200 * time.Microsecond
	if w.chance(w.delays.percent[step]) {
		most = w.delays.longest >> pick(w, 0, 0, 3, 6)
	}
	d := w.upTo(most)
	w.maybeDisturb(d)
	w.sleep(d)
}

func (w *world) upTo(most time.Duration) time.Duration {
	return time.Duration(w.random.Int64N(int64(most) + 1))
}

func (w *world) sleep(d time.Duration) {
	_ = w.rt.Sleep(context.Background(), d) // It fails only if its context ends.
}

func (w *world) chance(percent int) bool { return w.random.IntN(100) < percent }

func pick[T any](w *world, choices ...T) T { return choices[w.random.IntN(len(choices))] }

// slowStarts is the runtime of a mount, whose tasks may start late.
type slowStarts struct {
	task.Runtime
	w *world
}

func (s slowStarts) Go(run func()) {
	s.Runtime.Go(func() {
		s.w.delay(taskStart)
		run()
	})
}
