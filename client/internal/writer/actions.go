package writer

import (
	"context"
	"time"

	"strake/client/internal/writer/write"
	"strake/internal/errs"
	"strake/proto/stripe"
)

// input gives a core an event from a reply or a timer, runs the small jobs that follow from
// it, and queues the others.
func (w *Writer) input(event func(now time.Duration)) {
	var buf [usualJobs]job
	w.m.Lock()
	event(w.now())
	jobs := w.take(buf[:0])
	w.changed.broadcast()
	w.m.Unlock()
	for i := range jobs {
		if jobs[i].small() {
			w.perform(&jobs[i])
		} else {
			w.jobs.push(jobs[i])
		}
	}
}

// inputBoth gives an event to both cores.
func (w *Writer) inputBoth(event func(c core, now time.Duration)) {
	w.input(func(now time.Duration) {
		event(w.core, now)
		event(w.maps, now)
	})
}

// unlockAndPerform collects the cores' actions, releases the lock, and runs the jobs on the
// caller's goroutine.
func (w *Writer) unlockAndPerform() {
	var buf [usualJobs]job
	jobs := w.take(buf[:0])
	w.m.Unlock()
	for i := range jobs {
		w.perform(&jobs[i])
	}
}

// waitUntil blocks until try returns true or an error, the writer ends, or ctx ends. It calls try at once
// and after each event, with the lock held. try may itself give a core an event, so the cores' actions are
// collected after each call. Then failed is called, if it is not nil, and its error takes precedence over
// all other outcomes.
func (w *Writer) waitUntil(ctx context.Context, what string, try func() (bool, error), failed func() error) error {
	for {
		w.m.Lock()
		ok, err := try()
		for _, j := range w.take(nil) {
			w.jobs.push(j)
		}
		switch {
		case failed != nil && failed() != nil:
			err = failed()
		case w.err != nil:
			err = w.err
		case ok || err != nil:
		case ctx.Err() != nil:
			err = errs.Wrap(ctx.Err(), "wait for %s", what)
		default:
			changed := w.changed.next()
			w.m.Unlock()
			_ = w.rt.Wait(ctx, changed) // the next round reports the end of ctx
			continue
		}
		w.m.Unlock()
		return err
	}
}

// take collects the cores' actions. It carries out those that touch only memory, and appends
// the others to jobs. The caller holds the lock.
func (w *Writer) take(jobs []job) []job {
	w.actions = w.core.Take(w.actions[:0])
	for i := range w.actions {
		if j, ok := w.act(&w.actions[i]); ok {
			jobs = append(jobs, j)
		}
		w.actions[i] = write.Action{}
	}
	jobs = append(jobs, w.takeMapActions()...)
	w.releaseBorrowedMemoryIfIdle()
	w.acked.Store(uint64(w.core.Acked()))
	w.flushed.Store(uint64(w.core.FlushedSeq()))
	for _, c := range [...]core{w.core, w.maps} {
		if w.cfg.Observe != nil {
			must(c.Check())
		}
		if next, ok := c.NextTick(); ok {
			w.timer.wakeAt(w.began.Add(next))
		}
	}
	return jobs
}

// act handles one action of the data core, and reports whether a job remains.
func (w *Writer) act(a *write.Action) (j job, ok bool) {
	if w.cfg.Observe != nil {
		w.cfg.Observe(false, a)
	}
	switch a.Kind {
	case write.Cut:
		w.cut(a.Stripe)
		return w.stripeJob(a), true
	case write.Move:
		must(w.m.Moved(a.Stripe))
		w.cfg.Stats.Moves.Add(1)
		return w.stripeJob(a), true
	case write.Retry:
		return w.stripeJob(a), true
	case write.SendSync, write.Allocate, write.SealSegment:
		return requestJob(w.core, a), true
	case write.Flushed:
		w.m.Flushed(a.Seq, w.core.Free)
	case write.WriteDone:
		w.writeDone(a.Write, a.Err)
	case write.FlushDone:
		w.flushes[a.Flush].finish(a.Err)
		delete(w.flushes, a.Flush)
	case write.Wait:
		w.full = true
	case write.Resume:
		w.full = false
		w.writable.broadcast()
	case write.Fail:
		w.end(a.Err)
	case write.Released:
		w.lastSeq = a.Seq
		w.end(errs.New(errs.Closed, "write "+w.name, "the volume is closed"))
	}
	return job{}, false
}

// cut enters a new stripe in the map.
func (w *Writer) cut(s *write.Stripe) {
	must(w.m.Cut(s))
	w.cfg.Stats.AppendedBytes.Add(s.Header.Shape.DataBytes())
	if s.Header.Flags&stripe.Relocation != 0 {
		w.cfg.Stats.Relocated.Add(s.Header.Shape.DataBytes())
	}
	w.checkIfCheckpointDue()
}

// stripeJob returns the job that sends a data stripe. Its flight (see flight.go) keeps the payload's buffers
// until the last participant has replied.
func (w *Writer) stripeJob(a *write.Action) job {
	f := w.newFlight(w.core, a.Kind, a.Stripe, a.Shards)
	for _, piece := range a.Stripe.Pieces {
		p := w.m.Payload(piece.Write)
		f.parts = append(f.parts, p.Blocks(piece.First, piece.Blocks))
		f.buffers = append(f.buffers, p.Buf.Retain())
		if p.Sums != nil {
			f.sums = append(f.sums, p.Sums[piece.First:][:piece.Blocks]...)
		}
	}
	return job{kind: a.Kind, flight: f}
}

func (w *Writer) writeDone(id write.WriteID, err error) {
	p := w.m.Payload(id)
	c := p.Waiter.(*Completion)
	if c.unwaited {
		w.unwaited--
	}
	if err != nil { // without this check, Wrap's arguments would be allocated for each write
		err = errs.Wrap(err, "write %s", w.name)
	}
	c.finish(err)
	w.m.Done(p, err != nil)
}

// signal is a condition variable that a task.Runtime can wait for. Its user's lock guards it.
type signal struct{ ch chan struct{} }

// next returns a channel that the next broadcast closes.
func (s *signal) next() <-chan struct{} {
	if s.ch == nil {
		s.ch = make(chan struct{})
	}
	return s.ch
}

func (s *signal) broadcast() {
	if s.ch != nil {
		close(s.ch)
		s.ch = nil
	}
}
