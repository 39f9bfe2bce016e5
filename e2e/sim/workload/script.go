package workload

import (
	"context"
	"time"

	"strake/client/simclient"
	"strake/e2e/sim/oracle"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
)

const (
	maxWaiting = 8 // maximum unanswered writes of one process
	Rival      = 2 // the client that reads both volumes, and sometimes takes them over
)

// Script is the sequence of random operations of one incarnation.
type Script struct {
	Client   *Client
	o        *oracle.Oracle
	open     [len(Names)]handle
	waiting  int           // writes that are not answered
	answered chan struct{} // notified when a write is answered
	last     error         // the result of the last durable write
}

// handle is a volume open for writing.
type handle struct {
	v *simclient.Volume
	w *oracle.Writer
}

// Sleep waits for a random time between lo and hi.
func (x *Script) Sleep(lo, hi time.Duration) {
	_ = x.Client.Cell.Sleep(context.Background(), x.o.Between(lo, hi)) // the context never ends
}

// step performs one operation and then sleeps.
func (x *Script) step() {
	if x.Client.Number == Administrator {
		x.administer()
		return
	}
	if x.o.Linear != nil {
		x.Compete()
		return
	}
	at := x.Client.Number
	if at == Rival {
		at = x.o.Rand.IntN(2)
	}
	x.o.Ops++
	x.do(at)
	if x.o.Chance(850) {
		x.Sleep(0, 3*time.Millisecond)
		return
	}
	x.Sleep(50*time.Millisecond, 600*time.Millisecond)
}

func (x *Script) do(at int) {
	h := &x.open[at]
	if h.v != nil && h.v.Err() != nil {
		*h = handle{} // the writer was fenced
	}
	if h.v == nil {
		x.start(at)
		return
	}
	switch n := x.o.Rand.IntN(100); {
	case n < 52:
		x.write(h)
	case n < 60:
		x.discard(h)
	case n < 74:
		x.flush(h)
	case n < 90:
		x.read(h)
	case n < 94:
		x.checkpoint(h)
	case n < 97:
		x.close(at)
	default:
		x.peek(at)
	}
}

// start opens the volume. The rival usually only reads it, and otherwise takes it by force.
func (x *Script) start(at int) {
	force := x.o.Chance(150)
	if x.Client.Number == Rival {
		if !x.o.Chance(80) {
			x.peek(at)
			return
		}
		force = true
		x.o.Rare("a volume taken over by force")
	}
	v, err := x.Client.Cell.OpenWriter(Names[at], force)
	x.o.Note("open", uint64(x.Client.Number), uint64(at), uint64(errs.KindOf(err)))
	if err != nil {
		x.Sleep(100*time.Millisecond, time.Second)
		return
	}
	x.open[at] = handle{v, x.o.Opened(v)}
	x.verify(x.o.Volume(v.ID), v, x.open[at].w)
}

// verify reads part of a volume that was just opened, and sometimes all of it.
func (x *Script) verify(h *oracle.History, v *simclient.Volume, w *oracle.Writer) {
	first, count := layout.BlockNumber(0), layout.BlockCount(x.o.Blocks)
	if !x.o.Chance(100) {
		count = layout.BlockCount(x.o.Blocks / 8)
		first = layout.BlockNumber(x.o.Rand.IntN(x.o.Blocks - int(count)))
	}
	r := h.BeginRead(v, w, first, count)
	data := x.o.Buffer(count)
	err := v.Read(data, first)
	r.End(data, err)
}

// peek opens a volume for reading, and reads.
func (x *Script) peek(at int) {
	before := x.o.FlushedNow()
	v, err := x.Client.Cell.OpenReader(Names[at])
	x.o.Note("open reader", uint64(x.Client.Number), uint64(at), uint64(errs.KindOf(err)))
	if err != nil {
		x.Sleep(50*time.Millisecond, 500*time.Millisecond)
		return
	}
	x.o.CheckFresh(v, before)
	x.verify(x.o.Volume(v.ID), v, nil)
}

// draw chooses a range, usually a small one.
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

// write submits a write. It sometimes waits for it, or asks for FUA.
func (x *Script) write(h *handle) {
	first, count := x.draw()
	his := x.o.Volume(h.v.ID)
	from, number := his.Submit(h.w, first, count, false)
	data := make([]byte, layout.BlockCount(count).Bytes())
	x.o.Fill(data, his.Stamp, first, uint64(number))
	durable := x.o.Chance(80)
	x.submitted(h, from, count, durable, func(done func(error)) error { return h.v.Write(first, data, durable, done) })
}

func (x *Script) discard(h *handle) {
	first, count := x.draw()
	zero := x.o.Chance(400)
	from, _ := x.o.Volume(h.v.ID).Submit(h.w, first, count, true)
	x.submitted(h, from, count, false, func(done func(error)) error {
		return h.v.Discard(first, layout.BlockCount(count), zero, done)
	})
}

// submitted submits an operation, and waits while too many are in flight.
func (x *Script) submitted(h *handle, from, count int, durable bool, submit func(done func(error)) error) {
	his, w := x.o.Volume(h.v.ID), h.w
	x.waiting++
	err := submit(func(err error) {
		his.AnsweredWrite(w, from, count, durable, err)
		x.waiting--
		task.Notify(x.answered)
	})
	if err != nil {
		x.waiting--
		his.Withdraw(w, from, count)
		return
	}
	most := maxWaiting
	if x.o.Chance(300) {
		most = 0
	}
	for x.waiting > most {
		_ = x.Client.Cell.Wait(context.Background(), x.answered) // the context never ends
	}
}

func (x *Script) flush(h *handle) {
	his, w := x.o.Volume(h.v.ID), h.w
	if x.o.Chance(400) {
		x.flushAcked(h)
		return
	}
	before := len(w.Submitted)
	err := h.v.FlushAll()
	his.AnsweredFlush(w, before, err)
}

// flushAcked flushes the acknowledged writes, and not those in flight.
func (x *Script) flushAcked(h *handle) {
	acked := h.w.Acked
	if acked < h.w.LastCut {
		x.o.Rare("a flush while stripes are in flight")
	}
	err := h.v.Flush()
	x.o.Volume(h.v.ID).AnsweredFlushAcked(h.w, acked, err)
}

func (x *Script) read(h *handle) {
	first, count := x.draw()
	r := x.o.Volume(h.v.ID).BeginRead(h.v, h.w, first, layout.BlockCount(count))
	data := x.o.Buffer(layout.BlockCount(count))
	err := h.v.Read(data, first)
	r.End(data, err)
}

// checkpoint writes the map concurrently with the other operations.
func (x *Script) checkpoint(h *handle) {
	v := h.v
	x.Client.Cell.Go(func() {
		err := v.Checkpoint()
		x.o.Note("map checkpoint", uint64(v.ID), uint64(errs.KindOf(err)))
	})
}

func (x *Script) close(at int) {
	h := x.open[at]
	x.open[at] = handle{}
	err := h.v.Close()
	x.o.Note("close", uint64(x.Client.Number), uint64(h.v.ID), uint64(errs.KindOf(err)))
}

// CheckVolume opens a volume of a healed cell, reads all of it, writes and closes it.
func (x *Script) CheckVolume(h *oracle.History) {
	s, p := x.o, x.Client
	v, err := p.Cell.OpenWriter(h.Name, true)
	if err != nil {
		s.Fail("P1: volume %d can't be opened in a healed cell: %v", h.ID, err)
		return
	}
	w := s.Opened(v)
	r := h.BeginRead(v, w, 0, layout.BlockCount(s.Blocks))
	data := s.Buffer(layout.BlockCount(s.Blocks))
	err = v.Read(data, 0)
	r.End(data, err)
	hd := &handle{v, w}
	for range 3 {
		x.write(hd)
	}
	x.flush(hd)
	if err := v.Close(); err != nil {
		s.Fail("volume %d can't be closed in a healed cell: %v", h.ID, err)
	}
}

// Overwrite writes the given number of blocks to a volume of a healed cell, and leaves it open. No write may fail.
func (x *Script) Overwrite(h *oracle.History, blocks int) {
	s := x.o
	v, err := x.Client.Cell.OpenWriter(h.Name, true)
	if err != nil {
		s.Fail("P1: volume %d can't be opened in a healed cell: %v", h.ID, err)
		return
	}
	hd := &handle{v, s.Opened(v)}
	for count := 32; blocks > 0 && s.Err == nil; blocks -= count {
		first := layout.BlockNumber(s.Rand.IntN(s.Blocks - count + 1))
		from, number := h.Submit(hd.w, first, count, false)
		data := make([]byte, layout.BlockCount(count).Bytes())
		x.o.Fill(data, h.Stamp, first, uint64(number))
		x.submitted(hd, from, count, false, func(done func(error)) error {
			return v.Write(first, data, false, func(err error) {
				done(err)
				if err != nil {
					s.Fail("space: a write to volume %d that fits is refused: %v", h.ID, err)
				}
			})
		})
	}
	x.flush(hd)
	x.verify(h, v, hd.w)
}
