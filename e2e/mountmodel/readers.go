package main

import (
	"cmp"
	"syscall"
	"time"

	"strake/e2e/mountmodel/linux"
)

// maxBackgroundReaders bounds the background readers that run at once, and backgroundReadersPerCall bounds
// how many start between two other calls.
const maxBackgroundReaders, backgroundReadersPerCall = 6, 4

// backgroundReaders are short programs that change nothing, but make the kernel fetch and drop attributes
// and pages. They start while other tasks are delayed, which is when they can trigger a race.
type backgroundReaders struct {
	machines               []*linux.Kernel
	percent                int // how often a delay starts one
	running, started, left int
}

// disturb lets background readers run on some machines.
func (w *world) disturb(machines []*linux.Kernel) {
	w.backgroundReaders = backgroundReaders{machines: machines, percent: pick(w, 0, 5, 15, 40)}
}

// maybeDisturb may start a background reader, at some time within a delay.
func (w *world) maybeDisturb(delay time.Duration) {
	b := &w.backgroundReaders
	if b.left == 0 || b.running == maxBackgroundReaders || !w.chance(b.percent) {
		return
	}
	b.left--
	b.running++
	b.started++
	k := pick(w, b.machines...)
	t := k.Thread(1000 + b.started)
	w.rt.Go(func() {
		w.sleep(w.upTo(delay))
		w.count(w.readInBackground(k, t))
		b.running--
	})
}

func (w *world) readInBackground(k *linux.Kernel, t linux.Thread) error {
	switch w.random.IntN(6) {
	case 0:
		k.Reclaim()
		return nil
	case 1:
		f, err := t.Open(file, syscall.O_RDONLY)
		if err != nil {
			return err
		}
		_, err = f.Read(0, 3*w.pageSize)
		return cmp.Or(err, f.Close())
	}
	_, err := t.Stat(file)
	return err
}
