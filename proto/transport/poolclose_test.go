package transport

import (
	"testing"

	"strake/internal/errs"
)

// closing is a connection that notes that it was closed.
type closing struct {
	Conn
	closed bool
}

func (c *closing) Close() error { c.closed = true; return nil }

func TestAConnectionThatComesAfterThePoolClosedIsClosed(t *testing.T) {
	p, l, late := &Pool{closed: true}, &lane{dialing: make(chan struct{})}, &closing{}
	p.settle(l, late, nil)
	p.dials.Wait()
	if !late.closed || l.conn != nil || errs.KindOf(l.err) != errs.Closed {
		t.Errorf("closed: %v; the lane has %v (%v)", late.closed, l.conn, l.err)
	}
}
