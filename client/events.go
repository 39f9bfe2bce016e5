package client

import (
	"context"
	"time"

	"strake/client/internal/session"
	"strake/internal/layout"
	"strake/internal/task"
)

// lease is a session.Lease in a Cell.
type lease struct {
	session.Lease
	cell *Cell
}

// newCommand returns a random command ID.
func newCommand() uint64 { return task.Real.Uint64() | 1 }

// pause waits for d, or until ctx ends.
func pause(ctx context.Context, d time.Duration) { _ = task.Real.Sleep(ctx, d) }

// The methods below make a writer a session.Writer.

func (w *writer) Lease() session.Lease               { return w.lease.Lease }
func (w *writer) Name() string                       { return w.v.name }
func (w *writer) Lose(err error)                     { w.leaseLost(err) }
func (w *writer) Barrier(id uint64, root bool)       { w.calls.Go(func() { w.barrier(id, root) }) }
func (w *writer) ServerDown(server layout.ServerID)  { w.serverDown(server) }
func (w *writer) Vacate(segments []layout.SegmentID) { w.vacate(segments) }

func (w *writer) Blocked(outage string) (one Waiting, server layout.ServerID, ok bool) {
	w.v.mu.Lock()
	server, since, ok := w.core.Waits(w.now())
	refused := w.refused
	w.v.mu.Unlock()
	one = Waiting{Op: "write " + w.v.name, For: since}
	switch {
	case !ok:
		return one, 0, false
	case server != 0:
		one.Reason = w.v.cell.session.Places.Describe(server) + " does not answer, and the writer has not failed over yet"
		if refused != nil {
			one.Reason += ": " + refused.Error()
		}
	case outage != "":
		one.Reason = outage
	case refused != nil:
		one.Reason = refused.Error()
	default:
		one.Reason = "the metadata service has not allocated a segment yet"
	}
	return one, server, true
}
