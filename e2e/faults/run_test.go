//go:build faults

package faults

import (
	"cmp"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const (
	// A scene runs for healthyFor before its fault. The rate after that counts from settlesIn on.
	healthyFor = 4 * time.Second
	settlesIn  = 10 * time.Second
	faultyFor  = 15 * time.Second
)

// outcome is what a scene has measured.
type outcome struct {
	worst time.Duration // the slowest call since the fault
	rate  float64       // as a share of the healthy rate
	bytes float64       // that the programs moved for each call since the fault, as a multiple of the healthy amount
	// segments counts those that the cell has gained since the fault.
	segments int
	named    time.Duration // until the cell called the faulty drive slow; 0 if it did not
	blamed   int           // healthy drives that it called slow
}

// timing is one call.
type timing struct {
	began time.Time
	took  time.Duration
	// late is how much it has delayed its caller's next call.
	late time.Duration
}

// runAll combines the scene's runs, which differ because goroutines are scheduled at random.
func (s scene) runAll(t *testing.T, seed uint64) (all outcome) {
	runs := max(s.runs, 1)
	for range runs {
		o := s.run(t, seed)
		all.rate += o.rate / float64(runs)
		all.bytes += o.bytes / float64(runs)
		all.worst, all.segments, all.named = max(all.worst, o.worst), max(all.segments, o.segments), max(all.named, o.named)
		all.blamed += o.blamed
	}
	return all
}

func (s scene) run(t *testing.T, seed uint64) (o outcome) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, s.cell, seed)
		callers := s.load.callers(w)
		for range 2 { // These calls open connections and segments.
			w.drive(callers, 0, 1)
		}
		w.weaken()
		every := s.load.every
		if every == 0 {
			every = 2 * time.Second * time.Duration(len(callers)) / time.Duration(len(w.drive(callers, 0, time.Second)))
		}
		moved, traffic := w.moved(), w.traffic()
		healthy := w.drive(callers, every, healthyFor+s.load.longerBy)
		healthyBytes := float64(w.moved()-moved) / float64(len(healthy))
		w.rankDrives(traffic)

		// The fault meets calls in flight.
		lead, length := min(every, time.Second), cmp.Or(s.length, faultyFor+s.load.longerBy)
		segments, began := w.segments(), time.Now().Add(lead)
		moved, w.end = w.moved(), began.Add(length)
		time.AfterFunc(lead, func() { s.fault.begin(w) })
		calls := w.drive(callers, every, lead+length)
		time.Sleep(max(time.Until(w.end), 0) + time.Second) // Replies that nobody waits for count too.

		var settled []timing
		for _, c := range calls {
			o.worst = max(o.worst, c.took)
			if c.began.Add(c.took).Sub(began) >= settlesIn {
				settled = append(settled, c)
			}
		}
		o.rate = s.load.rate(settled, every) / s.load.rate(healthy, every)
		o.bytes = float64(w.moved()-moved) / float64(len(calls)) / healthyBytes
		o.segments = w.segments() - segments
		var named time.Time
		named, o.blamed = w.verdicts()
		o.named = max(named.Sub(began), 0)
		for _, check := range w.checks {
			check()
		}
	})
	return o
}

// drive runs the callers for some time. A call that overruns its interval delays all later ones.
func (w *world) drive(callers []call, every, length time.Duration) (calls []timing) {
	var mu sync.Mutex
	var running sync.WaitGroup
	end := time.Now().Add(length)
	for _, do := range callers {
		random := rand.New(rand.NewPCG(w.random.Uint64(), 0))
		running.Go(func() {
			time.Sleep(time.Duration(random.Int64N(int64(every) + 1)))
			for time.Now().Before(end) {
				began := time.Now()
				if err := do(random); err != nil {
					w.t.Error(err)
					return
				}
				took := time.Since(began)
				mu.Lock()
				calls = append(calls, timing{began, took, max(took-every, 0)})
				mu.Unlock()
				time.Sleep(min(every-took, time.Until(end)))
			}
		})
	}
	running.Wait()
	return calls
}

// rate returns one caller's calls a second.
func (l load) rate(calls []timing, every time.Duration) float64 {
	total := time.Nanosecond
	for _, c := range calls {
		if l.streams {
			total += c.took
		} else {
			total += every + c.late
		}
	}
	return float64(len(calls)) / total.Seconds()
}

func (w *world) segments() int {
	status, err := w.admin.Status(w.t.Context())
	w.must(err)
	return int(status.Segments)
}
