package admission

import (
	"context"
	"slices"
	"sync"
	"time"

	"strake/internal/layout"
	"strake/internal/qos"
	"strake/proto/frame"
)

const (
	// minCharge is the minimum charge for a request, which bounds the number of small ones.
	minCharge = 64 << 10
	// minDepth is the smallest limit on the reads that one flow has in the scheduler.
	minDepth = 256
	// stalledAfter is how long a device may finish none of its reads before it counts as stalled.
	stalledAfter = 250 * time.Millisecond
)

// Flow is one tenant's work in one class.
type Flow struct {
	Class  layout.Class
	Tenant layout.TenantID
}

// Line identifies one queue of waiting requests.
type Line struct {
	Flow
	Job  qos.JobID // 0 unless the job has a reservation
	Kind frame.Kind
}

// Claim is what a request asks for.
type Claim struct {
	Line
	Connection uint64
	Bytes      int
}

// Ticket is a claim that may wait without a goroutine. Its owner sets Claim and Admitted.
type Ticket struct {
	Claim
	// Admitted is called once for each Enter, unless the ticket is canceled. It must not block.
	Admitted func(Grant)

	waitsIn *account // guarded by Memory.mu; nil unless the ticket waits
}

// Grant is memory that a request holds. The zero value holds nothing. One goroutine uses it at a time.
type Grant struct {
	memory  *Memory
	account *account
	charge  int64
	// scheduled is the size of the read while the device has not finished it. Otherwise it is 0.
	scheduled int64
}

// Device holds the limits of a Memory's device.
type Device struct {
	Bytes      int64 // the memory for payloads
	QueueDepth int   // the most requests that the drive gets at once
	Files      int   // the most data files that may be open; 0 means any number
}

// Memory admits the requests of one device. See shares.go for its rules.
type Memory struct {
	minCharge int64

	mu     sync.Mutex // guards all below
	shares shares
	// reads counts the reads that are admitted and not yet served. progressAt is when one was last served,
	// or when the first began.
	reads      int
	progressAt time.Time
}

// NewMemory returns the memory of a device, all of it free.
func NewMemory(d Device) *Memory {
	m := &Memory{minCharge: minCharge, shares: shares{size: d.Bytes, maxReads: max(d.QueueDepth, minDepth)}}
	if d.Files > 0 { // Each request may keep a file open, so the descriptors are shared like the bytes.
		m.minCharge = max(m.minCharge, d.Bytes/int64(d.Files))
	}
	return m
}

// Try admits a request unless it would have to wait.
func (m *Memory) Try(c Claim) (g Grant, admitted bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	a := m.shares.accountOf(c)
	if !m.shares.admits(a) { // No waiting request is admissible (I4 in doc.go), so none is overtaken unfairly.
		return Grant{}, false
	}
	return m.grant(a, c.Bytes), true
}

// Enter admits a ticket immediately, or queues it until it can be admitted.
func (m *Memory) Enter(t *Ticket) {
	m.mu.Lock()
	m.shares.enqueue(t)
	m.admitAndUnlock()
}

// Cancel withdraws a ticket, and reports whether it was still waiting.
func (m *Memory) Cancel(t *Ticket) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if t.waitsIn == nil {
		return false
	}
	m.shares.dequeue(t)
	return true
}

// Wait blocks until a request is admitted, or ctx ends. To avoid a deadlock, the caller must not hold a
// grant that no other goroutine can release.
func (m *Memory) Wait(ctx context.Context, c Claim) (Grant, error) {
	granted := make(chan Grant, 1)
	t := &Ticket{Claim: c, Admitted: func(g Grant) { granted <- g }}
	m.Enter(t)
	select {
	case g := <-granted:
		return g, nil
	case <-ctx.Done():
		if m.Cancel(t) {
			return Grant{}, ctx.Err()
		}
		return <-granted, nil
	}
}

// Usage returns the bytes that are granted, and the number of requests that wait.
func (m *Memory) Usage() (held int64, waiting int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.shares.held, m.shares.waiting
}

// Progress reports whether many connections of a flow are waiting, and whether the device has stopped serving reads.
func (m *Memory) Progress(flow Flow) (crowded, stalled bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.shares.crowded(flow), m.reads > 0 && time.Since(m.progressAt) >= stalledAfter
}

// grant charges a request to its account. mu is held.
func (m *Memory) grant(a *account, bytes int) Grant {
	g := Grant{memory: m, account: a, charge: max(int64(bytes), m.minCharge)}
	m.shares.charge(a, g.charge)
	if a.queue.Kind == frame.Read {
		g.scheduled = int64(bytes)
		a.queue.reads++
		a.queue.readBytes += g.scheduled
		m.reads++
		if m.reads == 1 {
			m.progressAt = time.Now()
		}
	}
	return g
}

// admitAndUnlock admits all tickets that it can, releases mu, and then calls their owners.
func (m *Memory) admitAndUnlock() {
	type admission struct {
		ticket *Ticket
		grant  Grant
	}
	admitted := make([]admission, 0, 4)
	for t := m.shares.next(); t != nil; t = m.shares.next() {
		admitted = append(admitted, admission{t, m.grant(t.waitsIn, t.Bytes)})
		m.shares.dequeue(t)
	}
	m.mu.Unlock()
	for _, a := range admitted {
		a.ticket.Admitted(a.grant)
	}
}

// Served records that a read has left the scheduler and the device. It keeps its memory until Release, but a
// client that is slow to receive the reply no longer keeps other reads from the device. Served reports whether
// many connections are waiting in the same Line.
func (g *Grant) Served() (crowded bool) { return g.release(0) }

// Release frees the memory. A second call does nothing.
func (g *Grant) Release() { g.release(g.charge) }

func (g *Grant) release(bytes int64) (crowded bool) {
	if bytes == 0 && g.scheduled == 0 {
		return false
	}
	g.memory.mu.Lock()
	g.memory.shares.charge(g.account, -bytes)
	if g.scheduled > 0 {
		g.account.queue.reads--
		g.account.queue.readBytes -= g.scheduled
		g.memory.reads--
		g.memory.progressAt = time.Now()
	}
	g.charge, g.scheduled = g.charge-bytes, 0
	crowded = g.account.queue.crowded()
	g.memory.admitAndUnlock()
	return crowded
}

// without removes an element that is in a list.
func without[T comparable](list []T, element T) []T {
	i := slices.Index(list, element)
	return slices.Delete(list, i, i+1)
}
