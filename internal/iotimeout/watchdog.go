package iotimeout

import (
	"context"
	"time"
)

// Watchdog times a call to a drive, which cannot be canceled. It leaves out the time in which the
// process does not run. It is safe for concurrent use.
type Watchdog struct {
	limit time.Duration
	timed context.Context
	stop  context.CancelFunc
}

// Watch starts a Watchdog. Unless it is stopped first, it calls expired after limit, on a goroutine of its own.
// expired may be nil.
func Watch(limit time.Duration, expired func()) *Watchdog {
	timed, cancel := With(context.Background(), limit)
	w := &Watchdog{limit: limit, timed: timed, stop: cancel}
	if expired != nil {
		disarm := context.AfterFunc(timed, expired)
		w.stop = func() {
			disarm()
			cancel()
		}
	}
	return w
}

// Done is closed once the limit has passed, or the Watchdog is stopped.
func (w *Watchdog) Done() <-chan struct{} { return w.timed.Done() }

// Elapsed returns for how long the process has run since Watch. Beyond the limit, all time counts.
func (w *Watchdog) Elapsed() time.Duration {
	end, _ := w.timed.Deadline()
	return w.limit - time.Until(end)
}

// Stop releases the Watchdog's timer.
func (w *Watchdog) Stop() { w.stop() }
