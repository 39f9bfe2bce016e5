package workload

import (
	"time"

	"strake/client/simclient"
	"strake/e2e/sim/oracle"
	"strake/internal/errs"
	"strake/internal/layout"
)

const (
	mostWaiting = 8 // writes of one process that are not answered
	Rival       = 2 // the client that reads both volumes, and takes them over at times
)

// Script is the sequence of random operations of one incarnation.
type Script struct {
	Client  *Client
	o       *oracle.Oracle
	Fiber   *simclient.Fiber
	open    [len(Names)]handle
	waiting int    // writes that are not answered
	fewer   func() // told when one is
	last    error  // what came of the last durable write
}

// handle is a volume open for writing.
type handle struct {
	v *simclient.Volume
	w *oracle.Writer
}

// Sleep waits for a random time between lo and hi.
func (x *Script) Sleep(lo, hi time.Duration) bool {
	return x.Client.sleep(x.Fiber, x.o.Between(lo, hi))
}

// step does one operation and rests; false: the process died.
func (x *Script) step() bool {
	if x.Client.Number == Administrator {
		return x.administer()
	}
	if x.o.Linear != nil {
		return x.Compete()
	}
	at := x.Client.Number
	if at == Rival {
		at = x.o.Rand.IntN(2)
	}
	x.o.Ops++
	if !x.do(at) {
		return false
	}
	if x.o.Chance(850) {
		return x.Sleep(0, 3*time.Millisecond)
	}
	return x.Sleep(50*time.Millisecond, 600*time.Millisecond)
}

func (x *Script) do(at int) bool {
	h := &x.open[at]
	if h.v != nil && h.v.Err() != nil {
		*h = handle{} // deposed
	}
	if h.v == nil {
		return x.start(at)
	}
	switch n := x.o.Rand.IntN(100); {
	case n < 52:
		return x.write(h)
	case n < 60:
		return x.discard(h)
	case n < 74:
		return x.flush(h)
	case n < 90:
		return x.read(h)
	case n < 94:
		x.checkpoint(h)
	case n < 97:
		return x.close(at)
	default:
		return x.peek(at)
	}
	return true
}

// start opens the volume: the rival mostly reads it, or takes it by force.
func (x *Script) start(at int) bool {
	force := x.o.Chance(150)
	if x.Client.Number == Rival {
		if !x.o.Chance(80) {
			return x.peek(at)
		}
		force = true
		x.o.Rare("a volume taken over by force")
	}
	v, err := x.Client.Cell.OpenWriter(x.Fiber, Names[at], force)
	x.o.Note("open", uint64(x.Client.Number), uint64(at), uint64(errs.KindOf(err)))
	if err != nil {
		return x.Sleep(100*time.Millisecond, time.Second)
	}
	x.open[at] = handle{v, x.o.Opened(v)}
	return x.verify(x.o.Volume(v.ID), v, x.open[at].w)
}

// verify reads a volume that was just opened, all of it at times.
func (x *Script) verify(h *oracle.History, v *simclient.Volume, w *oracle.Writer) bool {
	first, count := layout.BlockNumber(0), layout.BlockCount(x.o.Blocks)
	if !x.o.Chance(100) {
		count = layout.BlockCount(x.o.Blocks / 8)
		first = layout.BlockNumber(x.o.Rand.IntN(x.o.Blocks - int(count)))
	}
	r := h.BeginRead(v, w, first, count)
	data := x.o.Buffer(count)
	err := v.Read(x.Fiber, data, first)
	if x.dead() {
		return false
	}
	r.End(data, err)
	return true
}

func (x *Script) dead() bool { return !x.Client.Up || !x.Fiber.Alive() }

// peek opens a volume for reading, and reads.
func (x *Script) peek(at int) bool {
	v, err := x.Client.Cell.OpenReader(x.Fiber, Names[at])
	if x.dead() {
		return false
	}
	x.o.Note("open reader", uint64(x.Client.Number), uint64(at), uint64(errs.KindOf(err)))
	if err != nil {
		return x.Sleep(50*time.Millisecond, 500*time.Millisecond)
	}
	return x.verify(x.o.Volume(v.ID), v, nil)
}

// draw chooses a range: mostly small ones.
func (x *Script) draw() (first layout.BlockNumber, count int) {
	switch n := x.o.Rand.IntN(1000); {
	case n < 600:
		count = 1 + x.o.Rand.IntN(3)
	case n < 900:
		count = 1 + x.o.Rand.IntN(6)
	case n < 992:
		count = 1 + x.o.Rand.IntN(32)
	default:
		count = 1 + x.o.Rand.IntN(x.o.Blocks)
	}
	return layout.BlockNumber(x.o.Rand.IntN(x.o.Blocks - count + 1)), count
}

// write submits a write; at times it waits for it, or asks for FUA.
func (x *Script) write(h *handle) bool {
	first, count := x.draw()
	his := x.o.Volume(h.v.ID)
	from, number := his.Submit(h.w, first, count, false)
	data := make([]byte, layout.BlockCount(count).Bytes())
	oracle.Fill(data, his.Stamp, first, uint64(number))
	durable := x.o.Chance(80)
	return x.submitted(h, from, count, durable, func(done func(error)) error { return h.v.Write(first, data, durable, done) })
}

func (x *Script) discard(h *handle) bool {
	first, count := x.draw()
	zero := x.o.Chance(400)
	from, _ := x.o.Volume(h.v.ID).Submit(h.w, first, count, true)
	return x.submitted(h, from, count, false, func(done func(error)) error {
		return h.v.Discard(first, layout.BlockCount(count), zero, done)
	})
}

// submitted submits an operation, and waits while too many are in flight.
func (x *Script) submitted(h *handle, from, count int, durable bool, hand func(done func(error)) error) bool {
	his, w := x.o.Volume(h.v.ID), h.w
	x.waiting++
	err := hand(func(err error) {
		his.AnsweredWrite(w, from, count, durable, err)
		x.waiting--
		if fewer := x.fewer; fewer != nil {
			x.fewer = nil
			fewer()
		}
	})
	if err != nil {
		x.waiting--
		his.Withdraw(w, from, count)
		if errs.KindOf(err) == errs.Overloaded {
			x.o.Rare("a write refused at the memory cap")
			return h.v.Room(x.Fiber)
		}
		return true
	}
	most := mostWaiting
	if x.o.Chance(300) {
		most = 0
	}
	for x.waiting > most {
		if !x.Fiber.Wait(func(done func()) { x.fewer = done }) {
			return false
		}
	}
	return true
}

func (x *Script) flush(h *handle) bool {
	his, w := x.o.Volume(h.v.ID), h.w
	if x.o.Chance(400) {
		return x.flushAcked(h)
	}
	before := len(w.Submitted)
	err := h.v.FlushWait(x.Fiber)
	if x.dead() {
		return false
	}
	his.AnsweredFlush(w, before, err)
	return true
}

// flushAcked flushes the acknowledged writes, and not those in flight.
func (x *Script) flushAcked(h *handle) bool {
	acked := h.w.Acked
	if acked < h.w.LastCut {
		x.o.Rare("a flush while stripes are in flight")
	}
	err := h.v.FlushAcked(x.Fiber)
	if x.dead() {
		return false
	}
	x.o.Volume(h.v.ID).AnsweredFlushAcked(h.w, acked, err)
	return true
}

func (x *Script) read(h *handle) bool {
	first, count := x.draw()
	r := x.o.Volume(h.v.ID).BeginRead(h.v, h.w, first, layout.BlockCount(count))
	data := x.o.Buffer(layout.BlockCount(count))
	err := h.v.Read(x.Fiber, data, first)
	if x.dead() {
		return false
	}
	r.End(data, err)
	return true
}

// checkpoint writes the map beside the other operations.
func (x *Script) checkpoint(h *handle) {
	v := h.v
	x.Client.Cell.Go(func(f *simclient.Fiber) {
		err := v.Checkpoint(f)
		x.o.Note("map checkpoint", uint64(v.ID), uint64(errs.KindOf(err)))
	})
}

func (x *Script) close(at int) bool {
	h := x.open[at]
	x.open[at] = handle{}
	err := h.v.Close(x.Fiber)
	if x.dead() {
		return false
	}
	x.o.Note("close", uint64(x.Client.Number), uint64(h.v.ID), uint64(errs.KindOf(err)))
	return true
}

// CheckVolume opens a volume of a healed cell, reads all of it, writes and closes it.
func (x *Script) CheckVolume(h *oracle.History) {
	s, p, f := x.o, x.Client, x.Fiber
	v, err := p.Cell.OpenWriter(f, h.Name, true)
	if err != nil {
		s.Fail("P1: volume %d can't be opened in a healed cell: %v", h.ID, err)
		return
	}
	w := s.Opened(v)
	r := h.BeginRead(v, w, 0, layout.BlockCount(s.Blocks))
	data := s.Buffer(layout.BlockCount(s.Blocks))
	err = v.Read(f, data, 0)
	r.End(data, err)
	hd := &handle{v, w}
	for range 3 {
		x.write(hd)
	}
	x.flush(hd)
	if err := v.Close(f); err != nil {
		s.Fail("volume %d can't be closed in a healed cell: %v", h.ID, err)
	}
}
