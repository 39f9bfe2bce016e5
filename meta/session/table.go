package session

import (
	"context"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/meta/state"
	"strake/proto/pb"
)

// maxEvents limits the events that are queued for one session. Equal events are merged, so a
// session that reaches the limit has not called for a long time, and is left to expire.
const maxEvents = 4096

// Table holds the event queues of one term. The planner decides when a session expires.
type Table struct {
	rt      task.Runtime
	ttl     time.Duration
	renewed func(layout.SessionID) // called for each renewal

	mu      sync.Mutex
	leading bool                          // guarded by mu
	nextID  uint64                        // guarded by mu: the next event ID, with the term in its high half
	byID    map[layout.SessionID]*mailbox // guarded by mu; empty while not leading
}

// mailbox is guarded by Table.mu.
type mailbox struct {
	queue    []*pb.SessionEvent
	changed  chan struct{} // closed and replaced when the queue grows or the session ends
	overflow bool          // the session did not fetch its events, and can no longer be renewed
}

// NewTable returns a Table that is outside a term.
func NewTable(rt task.Runtime, ttl time.Duration, renewed func(layout.SessionID)) *Table {
	return &Table{rt: rt, ttl: ttl, renewed: renewed, byID: map[layout.SessionID]*mailbox{}}
}

// Begin starts a term with the sessions of the state.
func (t *Table) Begin(term uint64, all []state.Session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.leading, t.nextID = true, term<<32
	t.byID = map[layout.SessionID]*mailbox{}
	for _, s := range all {
		t.byID[s.ID] = newMailbox()
	}
}

// Term returns the term that began last.
func (t *Table) Term() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.nextID >> 32
}

func newMailbox() *mailbox { return &mailbox{changed: make(chan struct{})} }

// End ends the term, and makes waiting callers fail with NotLeader, so that they retry at the next leader.
func (t *Table) End() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.leading = false
	for _, s := range t.byID {
		close(s.changed)
	}
	t.byID = map[layout.SessionID]*mailbox{}
}

// Opened adds a session that the state has opened.
func (t *Table) Opened(id layout.SessionID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, ok := t.byID[id]; t.leading && !ok {
		t.byID[id] = newMailbox()
	}
}

// Ended removes a session that the state has ended.
func (t *Table) Ended(id layout.SessionID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s, ok := t.byID[id]; ok {
		close(s.changed)
		delete(t.byID, id)
	}
}

// Notify queues an event for a session, unless an equal one is queued.
func (t *Table) Notify(id layout.SessionID, e *pb.SessionEvent) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s, ok := t.byID[id]
	if !ok {
		return
	}
	for _, q := range s.queue {
		if q.Kind == e.Kind && q.Server == e.Server && q.Volume == e.Volume && q.Barrier == e.Barrier {
			return
		}
	}
	if len(s.queue) == maxEvents {
		s.overflow = true
		return
	}
	t.nextID++
	e.Id = t.nextID
	s.queue = append(s.queue, e)
	close(s.changed)
	s.changed = make(chan struct{})
}

// Keep renews a session, and waits up to wait for events after seen.
func (t *Table) Keep(ctx context.Context, id layout.SessionID, seen uint64, wait time.Duration) ([]*pb.SessionEvent, error) {
	deadline := t.rt.Now().Add(min(wait, t.ttl/2))
	for {
		events, changed, err := t.renew(id, seen)
		left := deadline.Sub(t.rt.Now())
		if err != nil || len(events) > 0 || left <= 0 {
			return events, err
		}
		if !task.WaitFor(ctx, t.rt, changed, left) && ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
}

// renew renews a session, drops the events that it has seen, and returns the rest.
func (t *Table) renew(id layout.SessionID, seen uint64) ([]*pb.SessionEvent, <-chan struct{}, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.leading {
		return nil, nil, errs.New(errs.NotLeader, "keep the session", "this server is no longer the leader")
	}
	s, ok := t.byID[id]
	if !ok || s.overflow {
		return nil, nil, ErrEnded(id)
	}
	t.renewed(id)
	for len(s.queue) > 0 && s.queue[0].Id <= seen {
		s.queue = s.queue[1:]
	}
	return append([]*pb.SessionEvent(nil), s.queue...), s.changed, nil
}

// ErrEnded is the error for a call of a session that has ended.
func ErrEnded(id layout.SessionID) error {
	return errs.New(errs.LeaseLost, "keep the session", "session %d has ended", id).
		WithHint("open a new session and acquire the leases again")
}

// CheckWriter refuses a session that does not hold the volume's lease under the epoch.
func CheckWriter(view *state.View, volume layout.VolumeID, id layout.SessionID, epoch layout.Epoch) error {
	switch v, err := view.Resolve(state.VolumeRef{ID: volume}); {
	case err != nil:
		return err
	case epoch != v.Epoch:
		return errs.New(errs.StaleEpoch, "", "volume %d is at epoch %d, not %d", v.ID, v.Epoch, epoch)
	case id != v.Holder:
		return errs.New(errs.LeaseLost, "", "session %d does not hold volume %d", id, v.ID)
	}
	return nil
}
