package writer

import (
	"time"

	"strake/client/internal/peers"
	"strake/client/internal/writer/write"
	"strake/internal/layout"
)

// avoidEvery is how often the writer checks on a server that it left as unresponsive.
const avoidEvery = write.AvoidFor / 4

// requestMove decides, in the background, whether a stripe may leave a server that is late.
func (w *Writer) requestMove(c core, server layout.ServerID) {
	w.tasks.Go(func() {
		granted, retry := w.mayMove(server)
		w.input(func(now time.Duration) { c.MoveGranted(now, server, granted, retry) })
		if granted {
			w.avoid(server)
		}
	})
}

// mayMove refuses a move if the server is only enforcing the class's QoS limit. Otherwise the
// move needs the cell's budget, which keeps moves from making an overload worse. A server that
// does not even answer a ping is left without the budget. mayMove pings at most once, because
// that takes long if the server is unresponsive.
func (w *Writer) mayMove(server layout.ServerID) (granted bool, retry time.Duration) {
	unlimited := w.cfg.Peers.Unlimited(w.cfg.Class(), w.rt.Now())
	if unlimited {
		granted, retry = w.budgetedMove(server)
		if granted {
			return true, 0
		}
	}
	switch throttled, unresponsive := w.askThrottled(server); {
	case throttled:
		return false, peers.ThrottledFor
	case unresponsive || unlimited:
		return unresponsive, retry
	}
	return w.budgetedMove(server)
}

// budgetedMove asks the metadata service for a move, unless its budget is known to be empty.
func (w *Writer) budgetedMove(server layout.ServerID) (granted bool, retry time.Duration) {
	if wait := time.Duration(w.noMovesUntil.Load()) - w.now(); wait > 0 {
		return false, wait
	}
	granted, retry = w.cfg.Lease.RequestMove(w.ctx, server)
	if !granted {
		w.noMovesUntil.Store(int64(w.now() + retry))
	}
	return granted, retry
}

func (w *Writer) askThrottled(server layout.ServerID) (throttled, unresponsive bool) {
	return w.cfg.Peers.AskThrottled(w.ctx, peers.Flow{Server: server, Class: w.cfg.Class(), Tenant: w.tenant})
}

// ping tells the core, in the background, whether a server answers at all.
func (w *Writer) ping(c core, server layout.ServerID) {
	w.tasks.Go(func() {
		_, unresponsive := w.askThrottled(server)
		w.input(func(now time.Duration) { c.Pinged(now, server, unresponsive) })
		if unresponsive {
			w.avoid(server)
		}
	})
}

// avoid excludes an unresponsive server until the requests that are outstanding now end, which they
// do when it comes back or its connection fails. Otherwise segments that were granted earlier would
// lead back to it, and leaving it again would cost a move each time. Later requests do not count:
// a writer that is short of space returns to the server as soon as it answers.
func (w *Writer) avoid(server layout.ServerID) {
	timeout := w.outstanding.timedOut(server)
	for w.outstanding.overdue(timeout) && w.rt.Sleep(w.ctx, avoidEvery) == nil && w.outstanding.overdue(timeout) {
		w.m.Lock()
		draining := w.core.Draining(w.now(), server)
		w.m.Unlock()
		if !draining {
			w.ServerDown(server)
		}
	}
}
