package server

import (
	"sync"
	"time"

	"strake/chunkd/sched"
	"strake/chunkd/store"
	"strake/internal/errs"
)

// pieceScheduler runs each piece of one large unit in a dispatch slot. It keeps two short pieces in flight,
// because the device would idle between single pieces (compare fewParts). A helper goroutine, which lasts
// until the unit is written, always has its next piece queued. The goroutine that calls Turn runs the other
// pieces. Without that queue the two would start and finish together, and leave the device idle in between.
type pieceScheduler struct {
	conn      *conn
	r         *request
	running   sync.WaitGroup // waits for the helper
	pieces    chan pieceJob  // the helper's queue; allocated once
	hasHelper bool           // the helper is running

	mu    sync.Mutex // guards all below
	begun bool
	err   error // first error
}

var _ store.Turns = (*pieceScheduler)(nil)

// pieceJob is a piece for the helper to write. A nil work stops the helper.
type pieceJob struct {
	n    int
	work func() error
}

// begin resets t for the next unit.
func (t *pieceScheduler) begin(c *conn, r *request) *pieceScheduler {
	if t.pieces == nil {
		t.pieces = make(chan pieceJob, 1)
	}
	t.conn, t.r, t.begun, t.err, t.hasHelper = c, r, false, nil, false
	return t
}

// end panics if the store may have left a piece in flight, because the unit's buffer is about to be reused.
func (t *pieceScheduler) end() {
	if t.hasHelper {
		panic("the store returned from a unit without waiting for its pieces")
	}
}

// Piece implements store.Turns.
func (t *pieceScheduler) Piece() int { return sched.WriteQuantum(t.r.dev.Sched, t.r.tag(true, 0)) }

// Turn implements store.Turns.
func (t *pieceScheduler) Turn(n int, work func() error) error {
	if n < sched.Quantum && !t.hasHelper {
		t.hasHelper = true
		t.running.Go(t.help)
	}
	if t.hasHelper {
		select {
		case t.pieces <- pieceJob{n, work}:
			return t.failed()
		default: // the helper already has a piece queued
		}
	}
	t.run(n, work)
	return t.failed()
}

// help is the helper goroutine. It runs pieces until Wait stops it.
func (t *pieceScheduler) help() {
	for p := <-t.pieces; p.work != nil; p = <-t.pieces {
		t.run(p.n, p.work)
	}
}

// Wait implements store.Turns.
func (t *pieceScheduler) Wait() error {
	if t.hasHelper {
		t.pieces <- pieceJob{}
		t.running.Wait()
		t.hasHelper = false
	}
	return t.failed()
}

func (t *pieceScheduler) failed() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.err
}

// run writes one piece in a dispatch slot. Only the first piece counts as an operation and carries the
// deadline, so that a deadline never interrupts a partly written unit.
func (t *pieceScheduler) run(n int, work func() error) {
	r := t.r
	tag := r.tag(true, n)
	t.mu.Lock()
	tag.Part, t.begun = t.begun, true
	t.mu.Unlock()
	if tag.Part {
		tag.Deadline = time.Time{}
	}
	var err error
	bad := r.dev.Sched.Do(t.conn.srv.ctx, tag, func() {
		from := time.Now()
		err = work()
		t.took(n, from, !tag.Part)
	})
	if bad != nil {
		err = errs.Wrap(bad, "%v", r.Kind)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.err == nil {
		t.err = err
	}
}

// took adds a piece's time to the request's.
func (t *pieceScheduler) took(n int, from time.Time, first bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if first {
		t.r.reply.Queue = from.Sub(t.r.received)
		t.r.firstWait = t.r.reply.Queue
	}
	took := time.Since(from)
	t.r.reply.Service += took
	t.r.dev.writes.observe(n, took)
}
