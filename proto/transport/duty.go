package transport

import "time"

// Story of the reading duty. One goroutine at a time reads a connection's replies
// and runs their Dones. Mostly that is the connection's own. It hands each result
// over to whoever waits for it, which wakes a second goroutine and, where the
// process was idle, a second processor: for a small read more than all else that
// the client does. So once lonely calls in a row were attended and had nothing
// beside them, the connection's goroutine rests, and the next caller that attends
// its call reads the reply itself. A caller that leaves while others wait gives the
// duty back, and so does a Submit that nobody attends. After a while without calls
// the connection's goroutine reads again, to see when the peer leaves.
type duty uint8

const (
	byReader duty = iota // the connection's goroutine reads, or is about to
	byCaller
	byNobody // no call is under way, or its caller is about to attend it
)

const (
	// lonely is after how many calls that were attended and alone callers read.
	lonely = 4
	// restTime is how often a goroutine that rests looks whether there are calls.
	restTime = 200 * time.Millisecond
)

// Attend reads replies on the caller's goroutine until wake holds something, which
// the call's Done puts there.
func (c *conn) Attend(wake <-chan struct{}) {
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
		if err := c.readFrame(); err != nil && err != errRoused {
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

// Rouse makes an Attend look at its wake.
func (c *conn) Rouse() { c.link.rouse() }

// callReader gives the duty to the connection's goroutine when nobody has it. mu is
// held.
func (c *conn) callReader() {
	if c.duty == byNobody {
		c.duty = byReader
		c.turn <- struct{}{} // has room: whoever takes the turn out has the duty
	}
}

// count keeps the streak of lonely calls. mu is held.
func (c *conn) count(call *Call) {
	switch {
	case !call.Attended:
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
	if c.streak = 0; quiet {
		c.duty = byReader
	}
	return quiet
}
