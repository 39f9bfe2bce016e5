package workload

import (
	"time"

	"strake/client/simclient"
	"strake/e2e/sim/des"
	"strake/e2e/sim/oracle"
)

// Client is a program that uses volumes. It carries out a script of
// random operations; when it dies it comes back and goes on.
type Client struct {
	des.Process
	o       *oracle.Oracle
	Number  int
	Cell    *simclient.Client // of the current incarnation
	connect func(*des.Process) *simclient.Client
}

// NewClient returns a Client that has not started. connect makes the library client of each
// incarnation.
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
		for !p.o.Healed && x.step() {
		}
	})
}

// Launch starts an incarnation that opens a session and then calls work.
func (p *Client) Launch(work func(*Script)) {
	p.Up, p.Cell = true, p.connect(&p.Process)
	p.Cell.Go(func(f *simclient.Fiber) {
		for p.Cell.Open(f) != nil {
			if !p.sleep(f, 200*time.Millisecond) {
				return
			}
		}
		work(&Script{Client: p, o: p.o, Fiber: f})
	})
}

// Kill ends the process at once.
func (p *Client) Kill() {
	if !p.Up {
		return
	}
	p.Cell.Kill()
	p.End()
}

func (p *Client) sleep(f *simclient.Fiber, d time.Duration) bool {
	return f.Wait(func(done func()) { p.After(d, done) })
}
