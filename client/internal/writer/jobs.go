package writer

import (
	"context"
	"sync"

	"strake/client/internal/fifo"
	"strake/client/internal/writer/write"
	"strake/internal/task"
	"strake/proto/stripe"
)

const (
	// smallJob is the largest stripe payload, in bytes, that a connection's goroutine encodes
	// and sends itself. A larger one goes to a worker, which costs a goroutine hop.
	smallJob = 128 << 10
	// usualJobs is a number of jobs that one event rarely exceeds.
	usualJobs = 8
)

// job is an action of a core that runs outside the lock.
type job struct {
	kind       write.Kind
	flight     *flight // for Cut, Move and Retry
	core       core    // for the other kinds: the core that gets the reply
	sync       *write.Sync
	allocation *write.Allocation
	seal       *stripe.Seal
}

// requestJob returns the job of an action that sends no stripe.
func requestJob(c core, a *write.Action) job {
	return job{kind: a.Kind, core: c, sync: a.Sync, allocation: a.Allocation, seal: a.Seal}
}

func (j *job) small() bool { return j.flight == nil || j.flight.bytes() <= smallJob }

// perform runs one job. It does not wait for the network.
func (w *Writer) perform(j *job) {
	switch j.kind {
	case write.Cut, write.Move, write.Retry:
		w.cfg.Shared.limit(queueKey{class: w.cfg.Class()}, j.flight.bytes(), j.flight.send)
	case write.SendSync:
		w.sendSync(j.core, j.sync)
	case write.Allocate:
		w.allocate(j.core, j.allocation)
	case write.SealSegment:
		w.seal(j.core, j.seal)
	}
}

// jobQueue runs jobs on a few workers, in no particular order. It needs no bound, because the
// cores bound their stripes, syncs and requests in flight.
type jobQueue struct {
	ready   chan struct{} // a token wakes one worker
	workers *task.Group

	mu      sync.Mutex
	jobs    fifo.Queue[job] // guarded by mu
	stopped bool            // guarded by mu
}

func (q *jobQueue) start(rt task.Runtime, workers int, perform func(*job)) {
	q.ready, q.workers = make(chan struct{}, workers), task.NewGroup(rt)
	for range workers {
		q.workers.Go(func() error {
			for j, ok := q.next(rt); ok; j, ok = q.next(rt) {
				perform(&j)
			}
			return nil
		})
	}
}

func (q *jobQueue) push(j job) {
	q.mu.Lock()
	q.jobs.Push(j)
	q.mu.Unlock()
	task.Notify(q.ready)
}

// next waits for a job. It returns false once the queue is stopped and empty.
func (q *jobQueue) next(rt task.Runtime) (j job, ok bool) {
	for {
		q.mu.Lock()
		ok = q.jobs.Len() > 0
		if ok {
			j = q.jobs.Pop()
		}
		stopped := q.stopped
		q.mu.Unlock()
		if stopped && !ok {
			task.Notify(q.ready) // wake the next worker, so that it stops too
		}
		if ok || stopped {
			return j, ok
		}
		_ = rt.Wait(context.Background(), q.ready) // the context never ends
	}
}

// stop lets the workers finish the queued jobs, and waits for them.
func (q *jobQueue) stop() {
	q.mu.Lock()
	q.stopped = true
	q.mu.Unlock()
	task.Notify(q.ready)
	_ = q.workers.Wait() // workers do not fail
}
