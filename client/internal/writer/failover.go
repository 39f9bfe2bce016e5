package writer

import (
	"slices"
	"time"

	"strake/client/internal/peers/lateness"
	"strake/client/internal/writer/write"
	"strake/internal/layout"
)

// A failover sends all unflushed stripes again, and uses up segments. So the metadata service has a budget
// that limits the rate of failovers in the cell. A server is suspect if it is much slower than its peers;
// see package lateness. The rules are:
//
//   - New stripes go to segments without a suspect server, as soon as there are any. No stripe is resent.
//   - A late request to a suspect server fails over at once, if little data is unflushed and a spare is ready.
//   - Every other failover needs the cell's budget, unless the server does not even answer a ping.
//   - A writer that lacks space or gets no segment uses the servers that are merely slow.

const (
	// A request fails over after minWait at the earliest. After maxWait it does so even if no device is
	// slower than its peers.
	minWait = 20 * time.Millisecond
	maxWait = 2 * time.Second
	// littleUnflushed is the most payload that a failover may move without the budget.
	littleUnflushed = 4 << 20
	// moveRetryDelay is the delay before a refused failover is requested again. It is also how long a writer
	// waits for a segment before it uses slow servers.
	moveRetryDelay = 250 * time.Millisecond
)

// failover is guarded by the writer's lock.
type failover struct {
	// asking lists the servers for which a request for failover budget is in flight, or was just refused.
	asking []layout.ServerID
	// Until useSlowUntil, the writer also uses servers that are merely slow, because it needs them.
	useSlowUntil time.Duration
}

// watch checks a core's outstanding requests, and fails over from a server whose request is late. The lock
// is held.
func (w *Writer) watch(c core, now time.Duration) {
	// All requests are checked first, so that a failover does not lead from one bad server to another.
	outstanding := c.Scan(now)
	waits := make([]time.Duration, len(outstanding))
	for i, o := range outstanding {
		waits[i] = w.cfg.Peers.Judge(w.latenessRequest(o), w.tenant, w.began.Add(now)).Waited
	}
	for i, o := range outstanding {
		if waits[i] < minWait {
			continue
		}
		w.shareSuspects(c, now)
		avoidable := c.CanAvoid(o.Server)
		if avoidable && c.Unflushed() <= littleUnflushed && c.HasSpare(now) {
			w.failOverFrom(c, o, now)
			break // The other requests may have been abandoned too, and must not use up the budget.
		}
		if avoidable || waits[i] >= maxWait {
			w.requestMove(c, o)
		}
	}
	if server, waited, _ := w.core.Waits(now); server == 0 && waited >= moveRetryDelay {
		w.failover.useSlowUntil = now + write.AvoidFor
	}
	w.shareSuspects(c, now)
}

// latenessRequest describes a request to the estimator.
func (w *Writer) latenessRequest(o write.Outstanding) lateness.Request {
	r := lateness.Request{Server: o.Server, Device: o.Device, Class: w.cfg.Class(), Op: lateness.Append, Bytes: o.Bytes, SentAt: w.began.Add(o.SentAt)}
	if o.Sync {
		r.Op = lateness.Sync
	}
	return r
}

// shareSuspects tells a core which servers to avoid. The lock is held.
func (w *Writer) shareSuspects(c core, now time.Duration) {
	suspects, slow := w.cfg.Peers.SuspectServers(w.began.Add(now))
	if now >= w.failover.useSlowUntil {
		suspects = append(suspects, slow...)
	}
	c.SetSuspects(suspects)
}

// failOverFrom abandons a request's server if the request is still outstanding. The lock is held.
func (w *Writer) failOverFrom(c core, o write.Outstanding, now time.Duration) {
	if c.Leave(now, o) {
		w.cfg.Peers.Abandoned(w.latenessRequest(o), w.began.Add(now))
	}
}

// requestMove asks for the budget in the background, and fails over if the budget is granted or the server
// is unresponsive. The lock is held.
func (w *Writer) requestMove(c core, o write.Outstanding) {
	f := &w.failover
	if slices.Contains(f.asking, o.Server) {
		return
	}
	f.asking = append(f.asking, o.Server)
	w.tasks.Go(func() {
		granted := w.budgetedMove(o.Server) || w.cfg.Peers.Unresponsive(w.ctx, o.Server)
		if !granted {
			_ = w.rt.Sleep(w.ctx, moveRetryDelay) // It ends early only when the writer stops.
		}
		w.input(func(now time.Duration) {
			f.asking = slices.DeleteFunc(f.asking, func(id layout.ServerID) bool { return id == o.Server })
			if granted {
				w.failOverFrom(c, o, now)
			}
		})
	})
}

// budgetedMove asks the metadata service for a move, unless its budget is known to be empty.
func (w *Writer) budgetedMove(server layout.ServerID) bool {
	if w.now() < time.Duration(w.noMovesUntil.Load()) {
		return false
	}
	granted, retry := w.cfg.Lease.RequestMove(w.ctx, server)
	if !granted {
		w.noMovesUntil.Store(int64(w.now() + min(retry, maxWait)))
	}
	return granted
}

// UseLateServers stops avoiding the servers that are merely slow, for a while. It is called when space is
// short, because narrower segments would need more space. It reports whether other servers are still
// avoided.
func (w *Writer) UseLateServers() (avoiding bool) {
	w.inputBoth(func(c core, now time.Duration) {
		w.failover.useSlowUntil = now + write.AvoidFor
		w.shareSuspects(c, now)
		avoiding = w.core.Avoiding(now)
	})
	return avoiding
}
