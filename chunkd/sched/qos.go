package sched

import (
	"context"
	"sync"
	"time"

	"strake/chunkd/sched/mclock"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
)

// QoS is the Scheduler that serves tenants and classes by reservation, weight and limit. It is the shell of an
// mclock.Core.
type QoS struct {
	start time.Time // the core's time counts from here

	mu    sync.Mutex // guards all below; held for one call of the core
	core  *mclock.Core
	free  *pending      // free list
	ready readyList     // tickets to notify in unlock
	timer *time.Timer   // nil until the first limit was hit
	armed time.Duration // when the timer fires, or 0 if it is not set
}

// pending is one piece of work. Its fields are guarded by QoS.mu, except for those that its owner uses while it
// runs.
type pending struct {
	req     mclock.Request
	ready   chan struct{} // capacity 1; signals that the request was granted, or is late
	granted bool          // ready was signaled, or the owner was granted without waiting
	gate    bool          // waits for admission rather than for dispatch
	timer   *time.Timer   // for deadlines; nil until the first wait with one
	next    *pending
}

var _ Scheduler = (*QoS)(nil)

// NewQoS returns a QoS. Options that are zero take their defaults.
func NewQoS(opts mclock.Options) *QoS {
	return &QoS{start: time.Now(), core: mclock.New(opts)}
}

func (q *QoS) now() time.Duration { return time.Since(q.start) }

// Do implements Scheduler.
func (q *QoS) Do(ctx context.Context, tag Tag, fn func()) error {
	if tag.Upkeep && tag.Tenant != UrgentKey.Tenant {
		if err := q.throttleMaintenance(ctx, tag); err != nil {
			return err
		}
	}
	w, began, err := q.enter(ctx, tag)
	if err != nil {
		return err
	}
	defer q.leave(w, began)
	fn()
	return nil
}

// throttleMaintenance delays maintenance I/O for the time that mclock.Core.Rest returns.
func (q *QoS) throttleMaintenance(ctx context.Context, tag Tag) error {
	q.mu.Lock()
	d := q.core.Rest(q.now(), tag.key(), tag.Bytes)
	q.mu.Unlock()
	if d == 0 {
		return nil
	}
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return abandoned(ctx)
	}
}

// enter acquires a dispatch slot, and waits for one if necessary.
func (q *QoS) enter(ctx context.Context, tag Tag) (*pending, time.Duration, error) {
	q.mu.Lock()
	w, now := q.take(tag), q.now()
	if err := q.core.Enqueue(now, &w.req); err != nil {
		q.recycle(w)
		q.mu.Unlock()
		return nil, 0, err
	}
	q.dispatch(now, w)
	granted := w.granted
	q.unlock()
	if !granted {
		if err := q.wait(ctx, w, tag); err != nil {
			return nil, 0, err
		}
		now = q.now()
	}
	if w.req.Late {
		return nil, 0, q.drop(w, tooLate())
	}
	return w, now, nil
}

// leave releases a dispatch slot that was acquired at began, and dispatches waiting requests.
func (q *QoS) leave(w *pending, began time.Duration) {
	q.mu.Lock()
	defer q.unlock()
	now := q.now()
	q.core.Done(now, &w.req, now-began)
	q.recycle(w)
	q.dispatch(now, nil)
}

// Submit implements Scheduler.
func (q *QoS) Submit(tickets ...*Ticket) {
	q.mu.Lock()
	defer q.unlock()
	now := q.now()
	for _, t := range tickets {
		q.describe(&t.request, t.Tag)
		t.request.Owner = t
		if err := q.core.Enqueue(now, &t.request); err != nil {
			q.ready.add(t, err)
		}
		q.dispatch(now, nil)
	}
}

// Finish implements Scheduler.
func (q *QoS) Finish(tickets ...*Ticket) {
	q.mu.Lock()
	defer q.unlock()
	now := q.now()
	for _, t := range tickets {
		q.core.Done(now, &t.request, now-t.request.Dispatched())
		q.dispatch(now, nil)
		t.State = q.state(now, t.request.Key())
	}
}

// Cancel implements Scheduler.
func (q *QoS) Cancel(t *Ticket) bool {
	q.mu.Lock()
	defer q.unlock()
	now := q.now()
	canceled := q.core.Cancel(now, &t.request)
	q.dispatch(now, nil)
	return canceled
}

// unlock releases mu and then notifies the tickets that were decided under it.
func (q *QoS) unlock() {
	ready := q.ready.take()
	q.mu.Unlock()
	ready.notify()
}

// dispatch starts every request that may run now. self is the caller's own request, which needs no signal. The
// caller holds mu and releases it with unlock.
func (q *QoS) dispatch(now time.Duration, self *pending) {
	for {
		r, wait := q.core.Next(now)
		if r == nil {
			q.arm(now, wait)
			return
		}
		switch owner := r.Owner.(type) {
		case *pending:
			q.grant(owner, self)
		case *Ticket:
			var err error
			if r.Late {
				err = tooLate()
			}
			q.ready.add(owner, err)
		}
	}
}

// grant wakes a waiter. mu is held.
func (q *QoS) grant(w, self *pending) {
	w.granted = true
	if w != self {
		w.ready <- struct{}{}
	}
}

// arm sets the timer to poll the core again after wait, unless wait is 0. mu is held.
func (q *QoS) arm(now, wait time.Duration) {
	if wait == 0 || q.armed > 0 && q.armed <= now+wait {
		return
	}
	q.armed = now + wait
	if q.timer == nil {
		q.timer = time.AfterFunc(wait, q.tick)
		return
	}
	q.timer.Reset(wait)
}

// tick runs on the timer's goroutine.
func (q *QoS) tick() {
	q.mu.Lock()
	defer q.unlock()
	q.armed = 0
	q.dispatch(q.now(), nil)
}

// wait blocks until the waiter is granted. If it returns an error, the waiter has been recycled.
func (q *QoS) wait(ctx context.Context, w *pending, tag Tag) error {
	var expired <-chan time.Time
	if !tag.Deadline.IsZero() {
		left := time.Until(tag.Deadline)
		if w.timer == nil {
			w.timer = time.NewTimer(left)
		} else {
			w.timer.Reset(left)
		}
		defer w.timer.Stop()
		expired = w.timer.C
	}
	select {
	case <-w.ready:
		return nil
	case <-expired:
		return q.abortWait(w, tooLate())
	case <-ctx.Done():
		return q.abortWait(w, abandoned(ctx))
	}
}

// abortWait aborts a wait, and releases any dispatch slot or admission that was granted meanwhile.
func (q *QoS) abortWait(w *pending, cause error) error {
	q.mu.Lock()
	defer q.unlock()
	now, key := q.now(), w.req.Key()
	switch {
	case q.core.Cancel(now, &w.req):
	case w.gate:
		<-w.ready
		q.core.Release(key, w.req.Bytes)
	default:
		<-w.ready
		if !w.req.Late {
			q.core.Return(now, &w.req)
		}
	}
	q.admitted(key)
	q.recycle(w)
	q.dispatch(now, nil)
	return cause
}

// drop recycles a waiter that is not in the core.
func (q *QoS) drop(w *pending, cause error) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.recycle(w)
	return cause
}

// TryAdmit implements Scheduler.
func (q *QoS) TryAdmit(tag Tag) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	w := q.take(tag)
	defer q.recycle(w)
	if !q.core.Passes(w.req.Key(), tag.Bytes) {
		return false
	}
	ok, err := q.core.Admit(q.now(), &w.req)
	return ok && err == nil
}

// Admit implements Scheduler.
func (q *QoS) Admit(ctx context.Context, tag Tag) error {
	q.mu.Lock()
	w := q.take(tag)
	w.gate = true
	ok, err := q.core.Admit(q.now(), &w.req)
	if ok || err != nil {
		q.recycle(w)
		q.mu.Unlock()
		return err
	}
	q.mu.Unlock()
	if err := q.wait(ctx, w, tag); err != nil {
		return err
	}
	return q.drop(w, nil)
}

// Release implements Scheduler.
func (q *QoS) Release(tag Tag) {
	q.mu.Lock()
	defer q.mu.Unlock()
	key := tag.key()
	q.core.Release(key, tag.Bytes)
	q.admitted(key)
}

// admitted wakes a flow's writes that wait for admission (see Admit) and now fit. mu is held.
func (q *QoS) admitted(key mclock.Key) {
	now := q.now()
	for r := q.core.Admitted(now, key); r != nil; r = q.core.Admitted(now, key) {
		q.grant(r.Owner.(*pending), nil)
	}
}

// Free implements Scheduler.
func (q *QoS) Free(tag Tag) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.core.Free(q.now(), tag.key())
}

// State implements Scheduler.
func (q *QoS) State(tag Tag) State {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.state(q.now(), tag.key())
}

// Hit is like State, for a read that found tag.Bytes in the read cache. That is the whole read unless
// tag.Part is set. Hit counts these bytes as served, unless their flow has a limit, in which case they must
// be scheduled.
func (q *QoS) Hit(tag Tag) State {
	q.mu.Lock()
	defer q.mu.Unlock()
	now, served := q.now(), qos.Rate{Bytes: int64(tag.Bytes), Ops: 1}
	if tag.Part {
		served.Ops = 0
	}
	state := q.state(now, tag.key())
	if state.Restraint == mclock.Unlimited {
		q.core.Hit(now, tag.key(), served)
	}
	return state
}

func (q *QoS) state(now time.Duration, key mclock.Key) State {
	return State{Load: q.core.Load(), Quick: q.core.Quick(), Restraint: q.core.Restraint(now, key)}
}

// Quantum implements Scheduler.
func (q *QoS) Quantum(write bool) int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.core.Quantum(write)
}

// BundleReads implements Scheduler.
func (q *QoS) BundleReads() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.core.BundleReads()
}

// QuantumOf implements Scheduler.
func (q *QoS) QuantumOf(class layout.Class) int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.core.QuantumOf(class)
}

// Stats implements Scheduler.
func (q *QoS) Stats() mclock.Stats {
	q.mu.Lock()
	defer q.mu.Unlock()
	s := q.core.Stats()
	s.LessonAge = q.now() - s.Taught
	return s
}

// SetClass changes a class's parameters, for both queued and future requests.
func (q *QoS) SetClass(class layout.Class, p qos.Params) error {
	return q.change(func(now time.Duration) error { return q.core.SetClass(now, class, p) })
}

// SetFlow overrides the parameters of one tenant's work in a class.
func (q *QoS) SetFlow(k mclock.Key, p qos.Params) error {
	return q.change(func(now time.Duration) error { return q.core.SetFlow(now, k, p) })
}

// ResetFlow undoes SetFlow, so that the flow uses its class's parameters again.
func (q *QoS) ResetFlow(k mclock.Key) {
	q.change(func(now time.Duration) error { q.core.ResetFlow(now, k); return nil })
}

func (q *QoS) change(do func(now time.Duration) error) error {
	q.mu.Lock()
	defer q.unlock()
	now := q.now()
	err := do(now)
	q.dispatch(now, nil)
	return err
}

// take returns a waiter for a tag. mu is held.
func (q *QoS) take(tag Tag) *pending {
	w := q.free
	if w == nil {
		w = &pending{ready: make(chan struct{}, 1)}
		w.req.Owner = w
	} else {
		q.free = w.next
	}
	w.next, w.granted, w.gate = nil, false, false
	q.describe(&w.req, tag)
	return w
}

// describe fills in an idle request from a tag.
func (q *QoS) describe(r *mclock.Request, tag Tag) {
	r.Class, r.Tenant, r.Job, r.Write, r.Bytes, r.Reads = tag.Class, tag.Tenant, tag.Job, tag.Write, tag.Bytes, tag.Reads
	r.Part, r.Service, r.Upkeep, r.Deadline, r.Late = tag.Part, tag.Service, tag.Upkeep, 0, false
	if !tag.Deadline.IsZero() {
		r.Deadline = max(1, tag.Deadline.Sub(q.start))
	}
}

// recycle puts a waiter on the free list. Its channel must be empty. mu is held.
func (q *QoS) recycle(w *pending) { w.next, q.free = q.free, w }

func abandoned(ctx context.Context) error {
	return errs.As(ctx.Err(), errs.KindOf(ctx.Err()), "wait for the device")
}

func tooLate() error {
	return errs.New(errs.Deadline, "", "the device's turn did not come in time to meet the deadline")
}
