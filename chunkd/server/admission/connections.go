package admission

import (
	"io"
	"sync"
	"sync/atomic"
	"time"

	"strake/internal/layout"
)

const (
	// idleAfter is how long a connection must go without a request before any new connection may evict it.
	idleAfter = 5 * time.Second
	// helloTimeout is how long a connection beyond the limit has to identify its flow, before a newer
	// connection may evict it.
	helloTimeout = 250 * time.Millisecond
	// sampled is the size of the sample from which the least recently used connection is chosen.
	sampled = 32
)

// Connection is an accepted connection. Its owner sets the exported fields before Connections.Add.
type Connection struct {
	io.Closer
	// Busy reports whether requests are in flight. It must not block.
	Busy func() bool
	// Successor means that this connection replaces an older one, which its client will close. It may be
	// set until Connections.Assign.
	Successor bool

	lastUsed atomic.Int64 // Unix ns

	// These are guarded by Connections.mu.
	flow  Flow // the zero value until its first request
	state connectionState
}

type connectionState uint8

const (
	gone    connectionState = iota
	surplus                 // over the limit, until its flow is known
	counted
)

// Used records that a request has arrived.
func (c *Connection) Used(now time.Time) { c.lastUsed.Store(now.UnixNano()) }

// Connections bounds a server's connections. A single flow may use all of them. At the limit, a new
// connection evicts an existing one. The victim comes from the class with the most connections, and within
// that class from the tenant with the most. If that is the new connection's own flow, it can evict only an
// idle connection, from any flow, and is refused if there is none.
//
// The flow is not known when a connection is accepted, so a few connections may exceed the limit until
// their flow is known. A few successors may exceed it too, because otherwise a client could never replace a
// connection whose TLS keys have reached their usage limit.
type Connections struct {
	limit int
	count atomic.Int64 // the connections in state counted; changes under mu

	mu      sync.Mutex // guards all below
	byFlow  map[Flow]map[*Connection]struct{}
	byClass [256]int
	surplus []*Connection // oldest first
}

// NewConnections returns an empty table for at most limit connections.
func NewConnections(limit int) *Connections {
	return &Connections{limit: limit, byFlow: map[Flow]map[*Connection]struct{}{}}
}

// Crowded reports whether the server is so close to its limit that clients should not open additional
// connections.
func (t *Connections) Crowded() bool { return int(t.count.Load()) > t.limit*3/4 }

// MustWait reports whether Add would drop a connection that has not had time to identify its flow. It might
// be an inference connection, and its client would not be given a reason. New connections should then stay
// in the kernel's backlog.
func (t *Connections) MustWait(now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.surplusIsFull() && time.Duration(now.UnixNano()-t.surplus[0].lastUsed.Load()) < helloTimeout
}

func (t *Connections) surplusIsFull() bool { return len(t.surplus) >= max(t.limit/32, 4) }

// Add registers a new connection. The caller must close dropped, unless that is nil.
func (t *Connections) Add(c *Connection, now time.Time) (dropped *Connection) {
	c.Used(now)
	t.mu.Lock()
	defer t.mu.Unlock()
	if int(t.count.Load()) < t.limit {
		t.insert(c, Flow{})
		return nil
	}
	if t.surplusIsFull() {
		dropped = t.surplus[0]
		t.remove(dropped)
	}
	c.state, t.surplus = surplus, append(t.surplus, c)
	return dropped
}

// Assign counts a connection towards a flow. The caller must close dropped if it is not nil; dropped may be
// c itself. idle reports that dropped was idle, so its client will hardly notice.
func (t *Connections) Assign(c *Connection, flow Flow, now time.Time) (dropped *Connection, idle bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c.state == gone { // It was dropped, and is being closed.
		return nil, false
	}
	wasCounted := c.state == counted
	t.remove(c)
	if !wasCounted && int(t.count.Load()) >= t.limitFor(c) {
		dropped, idle = t.victim(flow, now)
		if dropped == nil {
			return c, false
		}
		t.remove(dropped)
	}
	t.insert(c, flow)
	return dropped, idle
}

func (t *Connections) limitFor(c *Connection) int {
	if c.Successor {
		return t.limit + max(t.limit/64, 2)
	}
	return t.limit
}

// Remove forgets a connection that has ended.
func (t *Connections) Remove(c *Connection) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.remove(c)
}

// victim returns the connection to close to make room for a new one in flow, or nil.
func (t *Connections) victim(flow Flow, now time.Time) (c *Connection, idle bool) {
	class := flow.Class
	for other, count := range t.byClass {
		if count > max(t.byClass[class], t.byClass[flow.Class]+1) {
			class = layout.Class(other)
		}
	}
	largest, most := flow, 0
	if class == flow.Class {
		most = len(t.byFlow[flow]) + 1 // Without the +1, two flows would keep evicting each other's connections.
	}
	for other, members := range t.byFlow {
		if other.Class == class && len(members) > most {
			largest, most = other, len(members)
		}
	}
	c, idle = leastUsed(t.byFlow[largest], now)
	if largest != flow || idle {
		return c, idle
	}
	for _, members := range t.byFlow {
		if c, idle := leastUsed(members, now); idle {
			return c, true
		}
	}
	return nil, false
}

// leastUsed returns an idle connection, or else the least recently used one, of a random sample.
func leastUsed(members map[*Connection]struct{}, now time.Time) (oldest *Connection, idle bool) {
	seen := 0
	for c := range members {
		used := c.lastUsed.Load()
		if time.Duration(now.UnixNano()-used) >= idleAfter && !c.Busy() {
			return c, true
		}
		if oldest == nil || used < oldest.lastUsed.Load() {
			oldest = c
		}
		seen++
		if seen == sampled {
			break
		}
	}
	return oldest, false
}

func (t *Connections) insert(c *Connection, flow Flow) {
	if t.byFlow[flow] == nil {
		t.byFlow[flow] = map[*Connection]struct{}{}
	}
	c.flow, c.state = flow, counted
	t.byFlow[flow][c] = struct{}{}
	t.byClass[flow.Class]++
	t.count.Add(1)
}

func (t *Connections) remove(c *Connection) {
	switch c.state {
	case surplus:
		t.surplus = without(t.surplus, c)
	case counted:
		delete(t.byFlow[c.flow], c)
		if len(t.byFlow[c.flow]) == 0 {
			delete(t.byFlow, c.flow)
		}
		t.byClass[c.flow.Class]--
		t.count.Add(-1)
	}
	c.state = gone
}
