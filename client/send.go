package client

import (
	"time"

	"strake/client/internal/peers"
	"strake/client/internal/write"
	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/stripe"
)

// perform does one job outside the volume's mutex.
func (w *writer) perform(j *job) {
	switch j.kind {
	case write.Cut, write.Move, write.Retry:
		w.v.cell.bulk.do(j.flight.bytes(), j.flight.send)
	case write.SendSync:
		w.sendSync(j.core, j.sync)
	case write.Allocate:
		w.allocate(j.core, j.allocation)
	case write.SealSegment:
		w.seal(j.core, j.seal)
	case write.RequestMove:
		w.requestMove(j.core, j.server)
	case write.Ping:
		w.ping(j.core, j.server)
	}
}

func (w *writer) allocate(c core, a *write.Allocation) {
	w.calls.Go(func() {
		segments, err := w.lease.Allocate(w.life, a)
		w.v.mu.Lock()
		w.refused = err
		w.v.mu.Unlock()
		w.input(func(now time.Duration) { c.Granted(now, a.Request, segments, err) })
	})
}

func (w *writer) seal(c core, s *stripe.Seal) {
	w.calls.Go(func() {
		err := w.lease.Seal(w.life, *s)
		w.input(func(now time.Duration) { c.Sealed(now, s.Segment, err) })
	})
}

// requestMove asks for a move from a server that is late, unless that holds the class's
// work back for its limit. The cell has a budget for moves. The budget is there so that an
// overload does not make it worse; a server that does not even answer a ping is
// gone, and is left without it. So it is asked each time, and the budget not before
// it has something.
func (w *writer) requestMove(c core, server layout.ServerID) {
	w.calls.Go(func() {
		granted, retry := w.mayMove(server)
		w.input(func(now time.Duration) { c.MoveGranted(now, server, granted, retry) })
		if granted {
			w.keepOff(server)
		}
	})
}

func (w *writer) ping(c core, server layout.ServerID) {
	w.calls.Go(func() {
		_, silent := w.v.cell.peers.AskThrottled(w.life, peers.Flow{Server: server, Class: w.v.class, Tenant: w.v.tenant})
		w.input(func(now time.Duration) { c.Pinged(now, server, silent) })
		if silent {
			w.keepOff(server)
		}
	})
}

// mayMove asks the server once at most, since a silent one takes its time.
func (w *writer) mayMove(server layout.ServerID) (granted bool, retry time.Duration) {
	shards := w.v.cell.peers
	unlimited := shards.Unlimited(w.v.class, time.Now())
	if unlimited {
		if granted, retry = w.budgetedMove(server); granted {
			return true, 0
		}
	}
	switch held, silent := shards.AskThrottled(w.life, peers.Flow{Server: server, Class: w.v.class, Tenant: w.v.tenant}); {
	case held:
		return false, peers.ThrottledFor
	case silent || unlimited:
		return silent, retry
	}
	return w.budgetedMove(server)
}

func (w *writer) budgetedMove(server layout.ServerID) (granted bool, retry time.Duration) {
	if wait := time.Duration(w.noMoves.Load()) - w.now(); wait > 0 {
		return false, wait
	}
	if granted, retry = w.lease.RequestMove(w.life, server); !granted {
		w.noMoves.Store(int64(w.now() + retry))
	}
	return granted, retry
}

// heard takes in what an answer says of the volume's class.
func (w *writer) heard(r *frame.Reply) {
	if r.Kind != 0 {
		w.v.cell.peers.NoteReply(w.v.class, r, time.Now())
		w.v.tally(w.v.class).heard(r)
	}
}

// request is the header that every frame of the writer carries.
func (w *writer) request(kind frame.Kind) frame.Request {
	return frame.Request{Kind: kind, Class: w.v.class, Tenant: w.v.tenant, Epoch: w.lease.Epoch,
		Acked: layout.Seq(w.acked.Load()), Flushed: layout.Seq(w.flushed.Load())}
}
