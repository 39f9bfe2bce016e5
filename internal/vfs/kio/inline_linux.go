package kio

import "time"

const (
	// maxInline and maxInlineBytes bound a batch that its caller submits. For a larger batch, waking the
	// Queue's goroutine costs little.
	maxInline      = 32
	maxInlineBytes = 1 << 20
	// tick is the period of the watchdog. A caller that waits for the device is replaced within two ticks.
	tick = 10 * time.Millisecond
	// busyCalls is the number of calls in a tick from which inline submission saves more wake-ups
	// than the watchdog costs.
	busyCalls = 4
	// stallPause is how long inline submission is disabled after a stalled caller was replaced.
	stallPause = time.Second
)

// inlineBackend is a backend whose completions do not depend on the thread that submitted them.
type inlineBackend interface {
	// prepareInline describes the operations in at most maxInline slots. Queue.mu is held.
	prepareInline(ops *[Depth]*Op, slots []slot)
	// submitInline starts the n prepared operations, and returns how many the kernel took. It may run
	// concurrently with the backend's other methods.
	submitInline(n int) int
}

// inline is the state of SubmitInline. All but backend is guarded by Queue.mu.
type inline struct {
	backend inlineBackend // nil means callers never submit

	calls    int       // calls of SubmitInline since the last tick or since counting began
	counting time.Time // when counting began; in the future during a stallPause
	watchdog *time.Timer
	watched  bool // the watchdog runs, and the Queue's goroutine stays even if it is idle

	slots   []slot // the slots of the caller that is in the kernel; empty if there is none
	replace func() // that caller's replacement; nil once it has been started
	overdue bool   // the last tick saw the same caller
}

// SubmitInline is like Submit, but on a busy Queue it may make the system call itself, which saves
// waking another thread. That call can wait for the device. If it does, replace is started on a new
// goroutine to continue the caller's work, and SubmitInline returns false when the wait ends.
func (q *Queue) SubmitInline(replace func(), ops ...*Op) (kept bool) {
	if q.inline.backend == nil || !q.beginInline(replace, ops) {
		q.Submit(ops...)
		return true
	}
	refused, kept := q.endInline(q.inline.backend.submitInline(len(ops)))
	if refused > 0 { // the Queue's goroutine tries again, and reports the reason
		q.load.Add(int32(-refused))
		q.Submit(ops[len(ops)-refused:]...)
	}
	return kept
}

// beginInline gives slots to ops, unless the Queue's goroutine should submit them. If that goroutine is
// awake, it can submit them without a wake-up, and in longer batches.
func (q *Queue) beginInline(replace func(), ops []*Op) bool {
	bytes := 0
	for _, op := range ops {
		bytes += len(op.Buf)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	in := &q.inline
	q.countCall()
	if !in.watched || !q.sleeping || len(in.slots) > 0 || len(ops) > min(maxInline, len(q.free)) || bytes > maxInlineBytes {
		return false
	}
	q.load.Add(int32(len(ops)))
	in.slots, in.replace, in.overdue = q.takeSlots(in.slots, ops), replace, false
	in.backend.prepareInline(&q.ops, in.slots)
	return true
}

// endInline frees the slots that the kernel did not take, and returns their number.
func (q *Queue) endInline(taken int) (refused int, kept bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	in := &q.inline
	for _, s := range in.slots[taken:] {
		q.freeSlot(s)
	}
	refused, kept = len(in.slots)-taken, in.replace != nil
	in.slots, in.replace = in.slots[:0], nil
	return refused, kept
}

// countCall starts the watchdog once calls are frequent. mu is held.
func (q *Queue) countCall() {
	in := &q.inline
	in.calls++
	if in.watched {
		return
	}
	switch now := time.Now(); {
	case now.Before(in.counting):
		in.calls = 0
	case now.Sub(in.counting) > tick:
		in.counting, in.calls = now, 1
	case in.calls < busyCalls:
	case in.watchdog == nil:
		in.watched, in.calls, in.watchdog = true, 0, time.AfterFunc(tick, q.watch)
	default:
		in.watched, in.calls = true, 0
		in.watchdog.Reset(tick)
	}
}

// watch is a tick of the watchdog. It replaces a caller that waits for the device, and stops when
// calls have become rare.
func (q *Queue) watch() {
	q.mu.Lock()
	defer q.mu.Unlock()
	in := &q.inline
	switch {
	case in.replace != nil && in.overdue:
		go in.replace()
		in.replace, in.counting = nil, time.Now().Add(stallPause)
	case in.replace != nil || in.calls >= busyCalls/2:
		in.overdue, in.calls = true, 0
		in.watchdog.Reset(tick)
		return
	}
	in.watched = false
	if q.sleeping { // let an idle goroutine end
		q.sleeping = false
		q.backend.interrupt()
	}
}
