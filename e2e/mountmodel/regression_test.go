package main

import (
	"syscall"
	"testing"
	"time"

	"strake/e2e/mountmodel/linux"
)

// The scenes here aim at faults that took the general scenes hundreds of seeds to find. Such a seed
// makes another history after any change of the product's timing, so it cannot serve as a test.

// checkScene plays some histories of a scene, in which nothing stalls until the scene says so.
func checkScene(t *testing.T, seeds uint64, play func(*world)) {
	t.Helper()
	calm := func(w *world) {
		w.delays, w.timeout = delays{}, 0
		play(w)
	}
	for seed := range seeds {
		if o := (history{scene: scene{t.Name(), calm}, seed: seed}).run(); o.violation != "" {
			t.Fatalf("seed %d violates %s", seed, o.violation)
		}
	}
}

// stall holds up every step of some kinds, and no others.
func (w *world) stall(longest time.Duration, kinds ...linux.Step) {
	w.delays = delays{longest: longest}
	for _, kind := range kinds {
		w.delays.percent[kind] = 100
	}
}

func TestARestartKeepsALockWhileATaskHasYetToStart(t *testing.T) {
	checkScene(t, 10, func(w *world) {
		d := newDocument(w)
		w.stall(70*time.Second, taskStart)
		m := w.bootFaulty()
		w.sleep(time.Microsecond)
		w.stall(0)
		w.with(m.kernel.Thread(100), file, syscall.O_RDONLY, func(f *linux.File) {
			w.ok(f.Flock(syscall.F_WRLCK))
			d.editing = true
			w.repeat(w.boot(1, setup{})[0], 1, func(t linux.Thread) {
				w.with(t, file, syscall.O_RDWR, func(f *linux.File) {
					w.ok(f.Flock(syscall.F_WRLCK))
					d.work(f)
				})
			})
			m.restart(0)
			w.sleep(pastExpiry)
			d.editing = false
		})
		w.wait()
	})
}

// A read during a slow refresh must not cause another one. That would discard the reply from which
// the lock's holder learns that the file is shorter.
func TestALockShowsATruncationAfterASlowRefresh(t *testing.T) {
	checkScene(t, 40, func(w *world) {
		d, machines := newDocument(w), w.boot(2, setup{})
		w.with(machines[0].Thread(100), file, syscall.O_RDWR, func(f *linux.File) {
			d.read(f)
			w.with(machines[1].Thread(101), file, syscall.O_RDWR, func(f *linux.File) {
				w.ok(f.Write([]byte{2}, 0))
				w.ok(f.Truncate(w.pageSize))
			})
			w.stall(3*time.Second, linux.Notification, linux.Reply)
			locked := false
			w.start(machines[0], func(linux.Thread) {
				for !locked {
					machines[0].Reclaim()
					_, err := f.Load(0, 1)
					w.ok(err)
					w.sleep(100 * time.Millisecond)
				}
			})
			w.ok(f.Flock(syscall.F_WRLCK))
			locked = true
			if end, err := f.End(); w.ok(err) && end != w.pageSize {
				w.violate("view", "the file ends at %d after a truncation to %d", end, w.pageSize)
			}
			w.wait()
		})
	})
}

// The thread that tells the kernel of another node's truncation can stall until after a write.
func TestALateZeroingAfterATruncationIsTheKnownLimit(t *testing.T) {
	reached := 0
	checkScene(t, 40, func(w *world) {
		d, machines := newDocument(w), w.boot(2, setup{})
		w.with(machines[0].Thread(100), file, syscall.O_RDWR, func(f *linux.File) {
			d.want = d.want[:w.pageSize+8]
			w.with(machines[1].Thread(101), file, syscall.O_RDWR, func(f *linux.File) { w.ok(f.Truncate(len(d.want))) })
			w.ok(f.Flock(syscall.F_WRLCK))
			w.stall(3*time.Second, linux.Preemption)
			w.start(machines[0], func(t linux.Thread) {
				_, err := t.Stat(file)
				w.ok(err)
			})
			w.sleep(10 * time.Millisecond)
			d.changed(f.Write([]byte{2}, len(d.want)))
			d.want = append(d.want, 2)
			d.read(f)
		})
		d.finish(machines)
		if w.zeroedLate {
			reached++
		}
	})
	if reached == 0 {
		t.Error("no history has reached the limit")
	}
}
