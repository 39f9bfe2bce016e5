package server

import (
	"time"

	"strake/internal/errs"
	"strake/internal/network"
	"strake/internal/network/rdma"
	"strake/proto/frame"
)

// negotiationTimeout bounds the wait for a client's messages about RDMA.
const negotiationTimeout = 5 * time.Second

// answerFirstHello answers a connection's first hello, and moves the connection to RDMA if it can.
func (c *conn) answerFirstHello(r *request, reply []byte) error {
	host := c.srv.policy.RDMA
	if r.Flags&frame.Upgrade != 0 {
		if err := c.answer(r, append(reply, rdma.Version)); err != nil {
			return err
		}
		return c.upgrade(host, uint8(c.srv.dscp[r.Class].Load()))
	}
	why := rdma.ClientSilent()
	c.count(why)
	if !host.Requires() {
		return c.answer(r, reply)
	}
	refusal := why.Refusal("the server")
	_ = c.refuse(r, refusal) // the connection ends either way
	_ = c.flush(&c.out)
	return refusal
}

func (c *conn) upgrade(host *rdma.Host, dscp uint8) error {
	if len(c.in.buffered()) > 0 {
		return errs.New(errs.Corrupt, "negotiate RDMA", "the client did not wait for the reply to its hello")
	}
	if err := c.flush(&c.out); err != nil {
		return err
	}
	c.nc.SetDeadline(time.Now().Add(negotiationTimeout))
	c.deadline, c.in.deadline = time.Time{}, time.Time{} // the next write and read set their own
	moved, why, err := host.Answer(rdma.Link{Messages: messages{c}, TCP: network.Raw(c.nc)}, dscp)
	if moved != nil || why != nil {
		c.count(why)
	}
	if moved != nil {
		network.Move(c.nc, moved)
		c.sock = c.srv.socketOf(c.nc)
		c.in.sock = c.sock
	}
	return err
}

func (c *conn) count(why *rdma.Fallback) {
	c.uncount = c.srv.Transports.Add(c.nc.RemoteAddr().String(), why)
}

// messages reads and writes a connection without its buffers.
type messages struct{ *conn }

func (m messages) Read(p []byte) (int, error)  { return m.sock.Read(p) }
func (m messages) Write(p []byte) (int, error) { return len(p), m.sock.Write(p) }
