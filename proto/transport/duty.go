package transport

import "time"

// duty says which goroutine reads a connection's replies and runs their Done functions.
// Usually that is the connection's own. Handing each result to the waiting caller then wakes a second
// goroutine, and in an idle process a second processor. For a small read, that costs more than all other
// client work.
//
// So after several consecutive inline calls with no other call in flight, the connection's goroutine parks and
// each caller reads its own reply. The duty returns to the connection's goroutine when a caller leaves while other
// calls are in flight, or when a call is not inline. After a while without calls, the goroutine also resumes
// reading, to notice when the peer closes.
type duty uint8

const (
	byReader duty = iota // the connection's goroutine reads, or is about to
	byCaller
	unassigned // no call is in flight, or its caller is about to read inline
)

const (
	// inlineStreak is the number of consecutive, non-overlapping inline calls after which callers read for themselves.
	inlineStreak = 4
	// excusedCalls is how many calls in a row that are not inline a complete streak survives. Beside a slow drive every
	// sixth small read is degraded, and makes such a call on most connections. The other reads should stay inline.
	excusedCalls = 4
	// parkInterval is how often a parked reader checks whether there have been calls.
	parkInterval = 200 * time.Millisecond
)

// ReadInline reads replies on the caller's goroutine until wake holds a value, which the call's Done sends.
func (c *conn) ReadInline(wake <-chan struct{}) {
	c.mu.Lock()
	free := c.duty == unassigned
	if free {
		c.duty = byCaller
	}
	c.mu.Unlock()
	if !free {
		return
	}
	for len(wake) == 0 {
		if err := c.readFrame(); err != nil && err != errWoken {
			c.fail(connectionLost(c.addr, err))
			break
		}
	}
	c.mu.Lock()
	c.duty = unassigned
	if c.err != nil || c.calls.Load() > 0 {
		c.wakeReader()
	}
	c.mu.Unlock()
}

// Wake makes ReadInline check its wake channel again.
func (c *conn) Wake() { c.link.wake() }

// wakeReader gives the reading duty to the connection's goroutine when no goroutine has it. mu is
// held.
func (c *conn) wakeReader() {
	if c.duty == unassigned {
		c.duty = byReader
		c.resume <- struct{}{} // never blocks: only the receiver of this value has the duty
	}
}

// count updates the streak of non-overlapping inline calls. mu is held.
func (c *conn) count(call *Call) {
	switch {
	case c.calls.Load() > 0, !call.Inline && c.streak <= inlineStreak:
		c.streak = 0
	case !call.Inline:
		c.streak--
	case c.streak+1 < inlineStreak:
		c.streak++
	default:
		c.streak = inlineStreak + excusedCalls
	}
	if !call.Inline {
		c.wakeReader()
	}
}

// await blocks until the connection's goroutine has the reading duty.
func (c *conn) await() {
	c.mu.Lock()
	parks := c.streak >= inlineStreak && c.calls.Load() == 0 && c.err == nil
	if parks {
		c.duty = unassigned
	}
	c.mu.Unlock()
	if !parks {
		return
	}
	ticker := time.NewTicker(parkInterval)
	defer ticker.Stop()
	for {
		select {
		case <-c.resume:
			return
		case <-ticker.C:
		}
		if c.quiet() {
			return
		}
	}
}

// quiet takes the duty, and returns true, if there have been no calls since the previous check.
func (c *conn) quiet() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	quiet := c.duty == unassigned && c.streak == 0
	c.streak = 0
	if quiet {
		c.duty = byReader
	}
	return quiet
}
