package workload

import (
	"time"

	"strake/client/simclient"
	"strake/e2e/sim/des"
	"strake/e2e/sim/oracle"
)

// Client is a program that uses volumes. It runs a script of random operations. If it dies, it restarts and continues.
type Client struct {
	des.Process
	o       *oracle.Oracle
	Number  int
	Cell    *simclient.Client       // of the current incarnation
	Program func(*simclient.Client) // what Start runs instead of the script; may be nil
	connect func(*des.Process) *simclient.Client
}

// NewClient returns a Client that has not started. connect creates the library client of each incarnation.
func NewClient(s *oracle.Oracle, number int, at des.Node, connect func(*des.Process) *simclient.Client) *Client {
	return &Client{Process: des.Process{Loop: s.Loop, Node: at}, o: s, Number: number, connect: connect}
}

// Start starts an incarnation that runs random operations until the cell is healed.
func (p *Client) Start() {
	if p.Up {
		return
	}
	p.o.Note("client starts", uint64(p.Number))
	p.Launch(func(x *Script) {
		if p.Program != nil && !p.o.Healed {
			p.Program(p.Cell)
			return
		}
		for !p.o.Healed {
			x.step()
		}
	})
}

// Launch starts an incarnation that opens a session and then calls work.
func (p *Client) Launch(work func(*Script)) {
	p.Up, p.Cell = true, p.connect(&p.Process)
	p.Cell.Go(func() {
		x := &Script{Client: p, o: p.o, answered: make(chan struct{}, 1)}
		for p.Cell.Open() != nil {
			x.Sleep(200*time.Millisecond, 200*time.Millisecond)
		}
		work(x)
	})
}

// Kill ends the process at once. Its script does not return from the call that it is in.
func (p *Client) Kill() {
	if !p.Up {
		return
	}
	p.Cell.Kill()
	p.End()
}
