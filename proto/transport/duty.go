package transport

import "time"

// duty says which goroutine reads a connection's replies and runs their Done functions.
// Usually that is the connection's own. Handing each result to the waiting caller then wakes a
// second goroutine, and in an idle process a second processor, which costs a small read more
// than all other client work. So after several calls in a row that were inline and alone, the
// connection's goroutine rests and each caller reads its own reply. A caller that leaves while
// other calls are in flight returns the duty, and so does a Submit that is not inline. After a
// while without calls the connection's goroutine resumes reading, to notice when the peer
// closes.
type duty uint8

const (
	byReader duty = iota // the connection's goroutine reads, or is about to
	byCaller
	byNobody // no call is in flight, or its caller is about to read inline
)

const (
	// lonely is after how many calls that were inline and alone callers read.
	lonely = 4
	// restTime is how often a goroutine that rests looks whether there are calls.
	restTime = 200 * time.Millisecond
)

// ReadInline reads replies on the caller's goroutine until wake holds something, which
// the call's Done puts there.
func (c *conn) ReadInline(wake <-chan struct{}) {
	c.mu.Lock()
	free := c.duty == byNobody
	if free {
		c.duty = byCaller
	}
	c.mu.Unlock()
	if !free {
		return
	}
	for len(wake) == 0 {
		if err := c.readFrame(); err != nil && err != errWoken {
			c.fail(lost(c.addr, err))
			break
		}
	}
	c.mu.Lock()
	c.duty = byNobody
	if c.err != nil || c.calls.Load() > 0 {
		c.callReader()
	}
	c.mu.Unlock()
}

// Wake makes an ReadInline look at its wake.
func (c *conn) Wake() { c.link.wake() }

// callReader gives the duty to the connection's goroutine when no goroutine has it. mu is
// held.
func (c *conn) callReader() {
	if c.duty == byNobody {
		c.duty = byReader
		c.turn <- struct{}{} // has room: its receiver has the duty
	}
}

// count keeps the streak of lonely calls. mu is held.
func (c *conn) count(call *Call) {
	switch {
	case !call.Inline:
		c.streak = 0
		c.callReader()
	case c.calls.Load() > 0:
		c.streak = 0
	default:
		c.streak++
	}
}

// await returns once the connection's goroutine is to read.
func (c *conn) await() {
	c.mu.Lock()
	rests := c.streak >= lonely && c.calls.Load() == 0 && c.err == nil
	if rests {
		c.duty = byNobody
	}
	c.mu.Unlock()
	if !rests {
		return
	}
	look := time.NewTicker(restTime)
	defer look.Stop()
	for {
		select {
		case <-c.turn:
			return
		case <-look.C:
		}
		if c.quiet() {
			return
		}
	}
}

// quiet takes the duty when there were no calls since it was last asked.
func (c *conn) quiet() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	quiet := c.duty == byNobody && c.streak == 0
	c.streak = 0
	if quiet {
		c.duty = byReader
	}
	return quiet
}
