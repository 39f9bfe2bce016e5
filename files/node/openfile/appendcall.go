package openfile

import (
	"context"
	"time"

	"strake/files/node/leasetime"
	"strake/internal/task"
)

// The kernel may split an append into several requests, called pieces, and does not mark the last one. So
// the node hands a file's write lease to another node only when it has seen the end of the system call that
// the last piece belongs to.

// callWait is how long a piece waits for the end of that call when a handover is overdue.
const callWait = time.Millisecond

// appendCall is the system call of one piece.
type appendCall struct {
	awaitEnd func()
	ended    chan struct{} // nil until a task waits for the end
}

// noteCall records the system call of the file's latest piece. Watching a call takes a thread, so the
// pieces of a bulk append are not watched. The caller holds mu.
func (f *file) noteCall(p Piece) {
	f.call = nil
	if p.AwaitEnd != nil && len(p.Data) <= leasetime.BulkPiece {
		f.call = &appendCall{awaitEnd: p.AwaitEnd}
	}
}

// watchCall starts a task that waits for the end of the last piece's call, unless that task is already running.
// Close does not wait for that task, because only the kernel can end it. The caller holds mu.
func (f *file) watchCall() (ended <-chan struct{}) {
	call := f.call
	if call.ended != nil {
		return call.ended
	}
	call.ended = make(chan struct{})
	f.table.RT.Go(func() {
		call.awaitEnd()
		f.table.mu.Lock()
		defer f.table.mu.Unlock()
		if f.call == call { // A later piece may have begun another call.
			f.call = nil
		}
		close(call.ended)
		f.wakeHandOver()
	})
	return call.ended
}

// awaitCallBriefly delays a piece by up to callWait if a handover is overdue. Otherwise a program that
// appends continuously would always begin its next system call before the task of watchCall has seen the
// previous one end. After a piece, it gives the task time to start waiting before the next system call
// begins. Before a piece, it gives the task time to report that the previous call has ended.
func (f *file) awaitCallBriefly(ctx context.Context) {
	rt := f.table.RT
	var ended <-chan struct{}
	f.table.mu.Lock()
	if f.call != nil && f.asked != nil {
		if now := rt.Now(); now.Sub(f.asked.at) >= leasetime.Stream && !f.readyAt().After(now) {
			ended = f.watchCall()
		}
	}
	f.table.mu.Unlock()
	if ended != nil {
		task.WaitFor(ctx, rt, ended, callWait)
	}
}
