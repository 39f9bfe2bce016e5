package writer

import (
	"time"

	"strake/client/internal/session"
	"strake/client/internal/writer/write"
	"strake/internal/layout"
	"strake/proto/stripe"
)

// allocate asks for segments in the background, and gives the result to the core.
func (w *Writer) allocate(c core, a *write.Allocation) {
	w.tasks.Go(func() {
		segments, err := w.cfg.Lease.Allocate(w.ctx, a)
		w.input(func(now time.Duration) {
			w.refused = err
			c.Granted(now, a.Request, segments, err)
			if w.core.Starved() {
				w.Collect()
			}
		})
	})
}

// seal records a seal in the background, and gives the result to the core.
func (w *Writer) seal(c core, s *stripe.Seal) {
	w.tasks.Go(func() {
		err := w.cfg.Lease.Seal(w.ctx, *s)
		w.input(func(now time.Duration) { c.Sealed(now, s.Segment, err) })
	})
}

// Blocked reports what the writer is waiting for, if anything. outage says why the metadata
// service does not answer, and is empty while it does.
func (w *Writer) Blocked(outage string) (one session.Waiting, server layout.ServerID, blocked bool) {
	w.m.Lock()
	server, since, blocked := w.core.Waits(w.now())
	refused := w.refused
	w.m.Unlock()
	one = session.Waiting{Op: "write " + w.name, For: since}
	switch {
	case !blocked:
		return one, 0, false
	case server != 0:
		one.Reason = w.session.Places.Describe(server) + " does not answer, and the writer has not failed over yet"
		if refused != nil {
			one.Reason += ": " + refused.Error()
		}
		if err := w.cfg.Peers.ConnectError(server); err != nil {
			one.Reason += "; the last attempt to connect: " + err.Error()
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
